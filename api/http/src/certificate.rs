//! Identifies a client by the names in its certificate, which the TLS handshake has already verified.

use x509_parser::prelude::{FromDer as _, GeneralName, ParsedExtension, X509Certificate};

use crate::Peer;

/// Maps a name in a client certificate to a value, such as the client's permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateNameRule<T> {
    /// A URI, DNS name or `CN=…` of the certificate. A trailing `*` matches any suffix.
    pub name: String,
    pub value: T,
}

impl Peer {
    /// Tries the names in the peer's certificate against `rules`, the most specific name first. Returns the first name
    /// that matches a rule, with the value of the first rule that it matches.
    pub fn match_certificate_rule<'a, T>(
        &'a self,
        rules: &'a [CertificateNameRule<T>],
    ) -> Option<(&'a str, &'a T)> {
        self.names.iter().find_map(|name| {
            let fits = |rule: &&CertificateNameRule<T>| match rule.name.strip_suffix('*') {
                Some(start) => name.starts_with(start),
                None => *name == rule.name,
            };
            let rule = rules.iter().find(fits)?;
            Some((name.as_str(), &rule.value))
        })
    }
}

/// Returns the URIs, DNS names and common names of a DER certificate, in this order.
///
/// Omits malformed names, so that one kind of name cannot pose as another. Returns nothing if `der` does not parse.
#[must_use]
pub fn certificate_names(der: &[u8]) -> Vec<String> {
    let Ok((_, certificate)) = X509Certificate::from_der(der) else {
        return Vec::new();
    };
    let alternatives = certificate.subject_alternative_name().ok().flatten();
    let alternatives = alternatives.map_or(&[][..], |names| &names.value.general_names);
    let uris = alternatives.iter().filter_map(|name| match name {
        GeneralName::URI(uri) if has_scheme(uri) => Some((*uri).to_owned()),
        _ => None,
    });
    let hosts = alternatives.iter().filter_map(|name| match name {
        GeneralName::DNSName(host) if is_host_name(host) => Some((*host).to_owned()),
        _ => None,
    });
    let subject = certificate.subject().iter_common_name();
    let subject = subject.filter_map(|name| Some(format!("CN={}", name.as_str().ok()?)));
    uris.chain(hosts).chain(subject).collect()
}

/// Returns the encoded subject and alternative names of a DER certificate, or all of `der` if it does not parse.
#[must_use]
pub fn certificate_subject(der: &[u8]) -> Vec<u8> {
    let Ok((_, certificate)) = X509Certificate::from_der(der) else {
        return der.to_vec();
    };
    let mut subject = certificate.subject().as_raw().to_vec();
    for extension in certificate.extensions() {
        if let ParsedExtension::SubjectAlternativeName(_) = extension.parsed_extension() {
            subject.extend_from_slice(extension.value);
        }
    }
    subject
}

/// The period in which a certificate is valid, in Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertificateValidity {
    pub not_before: i64,
    pub not_after: i64,
    /// Whether the certificate names itself as its issuer, as a root certificate does.
    pub is_self_issued: bool,
}

impl CertificateValidity {
    /// Returns `None` if `der` does not parse.
    pub(crate) fn from_der(der: &[u8]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        let validity = certificate.validity();
        Some(Self {
            not_before: validity.not_before.timestamp(),
            not_after: validity.not_after.timestamp(),
            is_self_issued: certificate.subject().as_raw() == certificate.issuer().as_raw(),
        })
    }

    /// Returns `false` if the certificate has expired or is not valid yet at that time.
    #[must_use]
    pub fn is_valid_at(&self, unix_seconds: i64) -> bool {
        (self.not_before..=self.not_after).contains(&unix_seconds)
    }
}

/// Whether `uri` starts with a scheme such as `spiffe:` (<https://www.rfc-editor.org/rfc/rfc3986#section-3.1>).
fn has_scheme(uri: &str) -> bool {
    let legal = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
    let scheme = uri.split_once(':').map_or("", |(scheme, _)| scheme);
    !scheme.is_empty() && scheme.chars().all(legal)
}

fn is_host_name(name: &str) -> bool {
    let legal = |c: char| c.is_ascii_alphanumeric() || "-._*".contains(c);
    name.chars().all(legal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_a_certificate_are_read_most_exact_first() {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(vec!["node-1.example".to_owned()]).unwrap();
        let uri = "spiffe://takt/node/1".try_into().unwrap();
        params.subject_alt_names.push(rcgen::SanType::URI(uri));
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, "node-1");
        let certificate = params.self_signed(&key).unwrap();
        assert_eq!(
            certificate_names(certificate.der()),
            ["spiffe://takt/node/1", "node-1.example", "CN=node-1"]
        );
        assert_eq!(certificate_names(b"nothing"), [""; 0]);
        for (uri, host) in [
            ("CN=node-1", "spiffe://takt/node/1"),
            ("node-1.example", "CN=node-1"),
        ] {
            params.subject_alt_names = vec![
                rcgen::SanType::URI(uri.try_into().unwrap()),
                rcgen::SanType::DnsName(host.try_into().unwrap()),
            ];
            let certificate = params.self_signed(&key).unwrap();
            assert_eq!(certificate_names(certificate.der()), ["CN=node-1"]);
        }
    }
}
