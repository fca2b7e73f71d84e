//! What a request says outside of its body, written on its resources.

use http::HeaderMap;
use http::header::USER_AGENT;
use takt_http::Peer;
use takt_policy::stamp::Stamp;
use takt_trace::stamp::uncounted;

/// Tempo's; its value means nothing.
const NO_METRICS: &str = "no-generate-metrics";
/// Bytes. Every resource of a request repeats it.
const LONGEST_AGENT: usize = 256;

/// The attributes that tell who has sent a span. By default none does.
#[derive(Debug, Clone, Default)]
pub struct SenderKeys {
    pub user_agent: Option<String>,
    /// For the address at the other end of the connection, which may be a proxy's.
    pub client_address: Option<String>,
}

impl SenderKeys {
    /// What is not known is written as an empty text, so that nobody can claim it.
    pub(crate) fn stamps(&self, headers: &HeaderMap, peer: &Peer) -> impl Iterator<Item = Stamp> {
        let agent = self.user_agent.as_deref().map(|key| {
            let agent = headers.get(USER_AGENT).map_or(&[][..], |it| it.as_bytes());
            let agent = String::from_utf8_lossy(agent);
            Stamp::fixed(key, &agent[..agent.floor_char_boundary(LONGEST_AGENT)])
        });
        let address = self.client_address.as_deref().map(|key| {
            let address = Some(peer.address.to_canonical()).filter(|it| !it.is_unspecified());
            Stamp::fixed(key, &address.map(|it| it.to_string()).unwrap_or_default())
        });
        let no_metrics = headers.contains_key(NO_METRICS).then(uncounted);
        [agent, address, no_metrics].into_iter().flatten()
    }
}
