//! Requests of Jaeger and Zipkin that are one small thing over and over.

use super::Page;

pub(super) const JAEGER: &str = "/api/traces";
const THRIFT: &str = "application/x-thrift";
const JSON: Page = ("/api/v2/spans", "application/json");
const PROTOBUF: Page = ("/api/v2/spans", "application/x-protobuf");
/// The shortest struct of Thrift that is taken: one field, a truth, which nobody knows.
const BARE: [u8; 5] = [2, 0, 99, 0, 0];
/// Nearly as many as one span may have.
const PARTS: usize = 60_000;

#[derive(Debug)]
pub(super) struct Other {
    pub(super) name: &'static str,
    pub(super) page: Page,
    span: Vec<u8>,
}

pub(super) fn all() -> Vec<Other> {
    let json = |more: &str| format!(r#"{{"traceId":"1","id":"1"{more}}}"#).into_bytes();
    let list = |field: u8| {
        [
            &[15, 0, field][..],
            &structs(PARTS),
            &BARE.repeat(PARTS),
            &[0],
        ]
        .concat()
    };
    let embedded = format!(
        r#","annotations":[{{"timestamp":1,"value":"|{{\"a\":[{}0]}}|0"}}]"#,
        "0,".repeat(30_000)
    );
    let tags = format!(
        r#","binaryAnnotations":[{}{{"key":"","value":1}}]"#,
        r#"{"key":"","value":1},"#.repeat(PARTS)
    );
    // 120,000 as a varint.
    let annotations = [&[0x0a, 0xc0, 0xa9, 0x07][..], &[0x52, 0].repeat(PARTS)].concat();
    let all = [
        ("Jaeger: empty spans", (JAEGER, THRIFT), BARE.to_vec()),
        ("Jaeger: empty tags", (JAEGER, THRIFT), list(10)),
        ("Jaeger: empty references", (JAEGER, THRIFT), list(6)),
        ("Zipkin: empty spans", PROTOBUF, vec![0x0a, 0]),
        ("Zipkin: empty annotations", PROTOBUF, annotations),
        ("Zipkin: bare spans", JSON, json("")),
        ("Zipkin: arrays in annotations", JSON, json(&embedded)),
        ("Zipkin v1: one tag", ("/api/v1/spans", JSON.1), json(&tags)),
        ("Zipkin v1: empty tags", ("/api/v1/spans", THRIFT), list(8)),
    ];
    all.map(|(name, page, span)| Other { name, page, span })
        .into()
}

impl Other {
    /// Of at most a quarter of `length` bytes, as much as these may have.
    pub(super) fn request(&self, length: usize) -> Vec<u8> {
        let count = (length / 4 - 16) / (self.span.len() + usize::from(self.page.1 == JSON.1));
        match self.page {
            (JAEGER, _) => [
                &[15, 0, 2][..],
                &structs(count),
                &self.span.repeat(count),
                &[0],
            ]
            .concat(),
            (_, THRIFT) => [structs(count), self.span.repeat(count)].concat(),
            PROTOBUF => self.span.repeat(count),
            _ => [
                &b"["[..],
                &[&self.span[..], b","].concat().repeat(count - 1),
                &self.span,
                b"]",
            ]
            .concat(),
        }
    }
}

/// The head of a list of them, in Thrift's binary protocol.
fn structs(count: usize) -> Vec<u8> {
    [&[12][..], &count.to_be_bytes()[size_of::<usize>() - 4..]].concat()
}
