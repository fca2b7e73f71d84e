//! Adds a command ID to a change that arrives without one, so that the change can be retried without being applied
//! twice.

use bytes::{BufMut as _, Bytes, BytesMut};
use prost::Message;
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;

use crate::request::single_grpc_message;

/// Length of a gRPC message prefix, which contains the compression flag and the message length.
const PREFIX: usize = 5;

/// Protobuf message for reading or writing only a request's `change` field, which contains the command ID and the
/// dry-run flag. Requests that make a change have it as field 1.
#[derive(Clone, PartialEq, Message)]
struct ChangeOptionsOnly {
    #[prost(message, optional, tag = "1")]
    change: Option<wire::Change>,
}

/// Returns whether the request is a dry run.
pub(crate) fn is_dry_run(method: AdminMethod, body: &Bytes) -> bool {
    let change = method
        .has_change()
        .then(|| decode_change_options(body))
        .flatten();
    change.is_some_and(|(_, change)| change.dry_run)
}

/// Returns the encoded message in a gRPC request body, and that message's decoded `change` field. Returns `None` if the
/// body is compressed or malformed.
fn decode_change_options(body: &Bytes) -> Option<(&[u8], wire::Change)> {
    let message = single_grpc_message(body)?;
    let head = ChangeOptionsOnly::decode(message).ok()?;
    Some((message, head.change.unwrap_or_default()))
}

/// Returns the gRPC request body, with a command ID from `id` added if it has none. Returns `None` if the body cannot
/// be decoded.
pub(super) fn with_command_id(body: &Bytes, id: impl FnOnce() -> String) -> Option<Bytes> {
    let (message, change) = decode_change_options(body)?;
    if !change.command_id.is_empty() {
        return Some(body.clone());
    }
    // Protobuf merges repeated occurrences of a message field, so appending a second `change` sets the ID.
    let more = ChangeOptionsOnly {
        change: Some(wire::Change {
            command_id: id(),
            ..wire::Change::default()
        }),
    };
    let length = message.len() + more.encoded_len();
    let mut whole = BytesMut::with_capacity(PREFIX + length);
    whole.put_u8(0);
    whole.put_u32(u32::try_from(length).ok()?);
    whole.put_slice(message);
    more.encode(&mut whole).ok()?;
    Some(whole.freeze())
}

#[cfg(test)]
mod tests {
    use prost_reflect::{DescriptorPool, Kind};

    use super::*;

    fn framed(request: &wire::CreateTenantRequest) -> Bytes {
        let mut body = BytesMut::new();
        body.put_u8(0);
        body.put_u32(u32::try_from(request.encoded_len()).unwrap());
        request.encode(&mut body).unwrap();
        body.freeze()
    }

    fn request(change: Option<wire::Change>) -> wire::CreateTenantRequest {
        wire::CreateTenantRequest {
            change,
            tenant: "shop".into(),
            ..wire::CreateTenantRequest::default()
        }
    }

    #[test]
    fn a_change_without_an_id_gets_one_and_is_otherwise_the_same() {
        let dry_run = wire::Change {
            dry_run: true,
            if_match: Some(3),
            ..wire::Change::default()
        };
        for before in [None, Some(wire::Change::default()), Some(dry_run)] {
            let body =
                with_command_id(&framed(&request(before.clone())), || "an-id".into()).unwrap();
            let expected = wire::Change {
                command_id: "an-id".into(),
                ..before.unwrap_or_default()
            };
            let after = wire::CreateTenantRequest::decode(&body[PREFIX..]).unwrap();
            assert_eq!(after, request(Some(expected)));
            assert_eq!(body, framed_as_it_is(&body));
        }
    }

    /// Returns the gRPC frame with its length prefix set to the actual length of the message.
    fn framed_as_it_is(body: &Bytes) -> Bytes {
        let message = &body[PREFIX..];
        let mut framed = BytesMut::new();
        framed.put_u8(0);
        framed.put_u32(u32::try_from(message.len()).unwrap());
        framed.put_slice(message);
        framed.freeze()
    }

    #[test]
    fn every_change_begins_with_what_an_id_is_put_into() {
        let pool = DescriptorPool::decode(takt_control_wire::DESCRIPTORS).unwrap();
        let methods = pool.services().flat_map(|service| {
            let methods: Vec<_> = service.methods().collect();
            methods
        });
        let mut changes = 0;
        for method in methods {
            let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
            let known = AdminMethod::of_path(&path);
            let first = method.input().get_field(1).map(|field| field.kind());
            let has_change = matches!(first, Some(Kind::Message(of)) if of.full_name() == "takt.admin.v1.Change");
            assert_eq!(
                known.is_some_and(AdminMethod::has_change),
                has_change,
                "{path}"
            );
            // The fingerprint that identifies a retry omits the first field, so that field must carry the command ID.
            let first = method.input().get_field(1);
            let is_named =
                first.is_some_and(|first| ["change", "command_id"].contains(&first.name()));
            assert_eq!(known.is_some_and(AdminMethod::mutates), is_named, "{path}");
            changes += usize::from(has_change);
        }
        assert!(changes > 50);
    }

    #[test]
    fn the_id_of_the_caller_stays() {
        let change = wire::Change {
            command_id: "mine".into(),
            ..wire::Change::default()
        };
        let body = framed(&request(Some(change)));
        assert_eq!(with_command_id(&body, || "other".into()), Some(body));
    }

    #[test]
    fn what_cannot_be_read_is_left_alone() {
        let body = framed(&request(None));
        let compressed = [&[1], &body[1..]].concat();
        let short = body[..body.len() - 1].to_vec();
        let nonsense = [&[0, 0, 0, 0, 2][..], &[0x0a, 0x7f]].concat();
        for body in [compressed, short, nonsense, vec![], vec![0; 4]] {
            assert_eq!(with_command_id(&body.into(), || "an-id".into()), None);
        }
    }
}
