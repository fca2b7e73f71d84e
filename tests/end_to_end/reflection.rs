//! Tests gRPC reflection, which tools such as grpcurl use.

use tonic::transport::Channel;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use super::{directory, start};

#[tokio::test]
async fn reflection_describes_the_details_of_errors() {
    let dir = directory();
    let server = start(&dir, "").await;
    let channel = Channel::from_shared(server.client().base_url().to_owned()).unwrap();
    let mut client = ServerReflectionClient::new(channel.connect().await.unwrap());

    let symbols = ["ErrorInfo", "BadRequest", "RetryInfo"];
    let symbols =
        symbols.map(|name| MessageRequest::FileContainingSymbol(format!("google.rpc.{name}")));
    let import = MessageRequest::FileByFilename("google/protobuf/duration.proto".to_owned());
    for wanted in symbols.into_iter().chain([import]) {
        let request = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(wanted.clone()),
        };
        let responses = client
            .server_reflection_info(futures::stream::iter([request]))
            .await;
        let response = responses.unwrap().into_inner().message().await;

        let response = response.map(|it| it.and_then(|it| it.message_response));
        let is_found = matches!(
            response,
            Ok(Some(MessageResponse::FileDescriptorResponse(_)))
        );
        assert!(is_found, "{wanted:?}: {response:?}");
    }
}
