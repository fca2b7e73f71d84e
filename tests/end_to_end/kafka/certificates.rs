//! Tests connections to Kafka with TLS, SASL and client certificates.

use std::fs;

use anyhow::ensure;
use rdkafka::producer::{FutureProducer, FutureRecord};
use takt_testkit::{Broker, TIMEOUT, eventually};
use tempfile::TempDir;

use super::{
    batch_request, batch_spans, client_config, deployment_on, send_batches,
    send_batches_with_retries, wait_for_metric,
};
use crate::accidents::wait_for_log;
use crate::cluster::{complete_count, finds};
use crate::directory;
use crate::receivers::start_with_receivers;

/// A self-signed certificate for loopback, in PEM format.
struct Identity {
    certificate: String,
    key_and_certificate: String,
}

impl Identity {
    fn new() -> Self {
        let generated = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let certificate = generated.cert.pem();
        Self {
            key_and_certificate: generated.signing_key.serialize_pem() + certificate.as_str(),
            certificate,
        }
    }
}

/// Writes a file, and returns its path.
fn write(dir: &TempDir, name: &str, contents: &str) -> String {
    let path = dir.path().join(name);
    fs::write(&path, contents).unwrap();
    path.display().to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn takt_connects_with_tls_and_sasl_and_explains_a_failed_connection() {
    let dir = directory();
    let identity = Identity::new();
    let broker_ca = write(&dir, "ca", &identity.certificate);
    let keystore = write(&dir, "keystore", &identity.key_and_certificate);
    let other_ca = write(&dir, "other-ca", &Identity::new().certificate);
    let properties = format!(
        "listener.security.protocol.map=CLIENTS:SASL_SSL,WITHIN:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.type=PEM\n\
         ssl.keystore.location={keystore}\n\
         sasl.enabled.mechanisms=PLAIN\n\
         listener.name.clients.plain.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required user_takt=\"sesame\";\n\
         log.cleanup.policy=compact\n"
    );
    let broker = Broker::for_test(dir.path(), &properties).await.unwrap();
    let mut deployment = deployment_on(&broker, &dir, "");
    let credentials = |ca: &str, password: &str| {
        format!(
            ", tls_enabled: true, tls_ca_path: {ca}, sasl_username: takt, sasl_password: {password}"
        )
    };

    for (node, ca, password, error) in [
        ("one", &broker_ca, "barley", "Invalid username or password"),
        ("two", &other_ca, "sesame", "certificate verify failed"),
    ] {
        deployment.kafka = credentials(ca, password);
        let server = deployment.spawn(node, "distributor").unwrap();
        let explained = eventually(TIMEOUT, || async {
            let response = server.client().get("/ready").await?;
            let text = response.text();
            ensure!(response.status == 503 && text.contains(error), "{text}");
            Ok(())
        });
        explained.await.unwrap();
    }

    deployment.kafka = credentials(&broker_ca, "sesame");
    let [server] = deployment.start(None, [("three", "all")]).await.unwrap();
    send_batches(&server, [0]).await;
    server.settle().await.unwrap();
    assert_eq!(complete_count(&server, "").await, batch_spans([0]));

    // The client that reads the topic's settings connects too, and Takt has not used the broker's unsafe default.
    wait_for_log(&server, "`cleanup.policy=delete`").await;
    let config = server.client().get("/status/config").await.unwrap().text();
    assert!(!config.contains("sesame"), "{config}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn the_journal_and_the_receiver_use_a_renewed_kafka_client_certificate() {
    let dir = directory();
    let [of_broker, old, new] = [(); 3].map(|()| Identity::new());
    let ca = write(&dir, "ca", &of_broker.certificate);
    let keystore = write(&dir, "keystore", &of_broker.key_and_certificate);
    let truststore = write(&dir, "truststore", &old.certificate);
    let identity = write(&dir, "identity", &old.key_and_certificate);
    let properties = format!(
        "listener.security.protocol.map=CLIENTS:SSL,WITHIN:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.type=PEM\n\
         ssl.keystore.location={keystore}\n\
         ssl.client.auth=required\n\
         ssl.truststore.type=PEM\n\
         ssl.truststore.location={truststore}\n\
         auto.create.topics.enable=true\n"
    );
    let mut broker = Broker::for_test(dir.path(), &properties).await.unwrap();
    let address = broker.address();

    let tls = format!(
        ", tls_enabled: true, tls_ca_path: {ca}, \
         tls_cert_path: {identity}, tls_key_path: {identity}"
    );
    let receiver_dir = directory();
    let receivers = format!(", kafka: {{ brokers: '{address}', initial_offset: earliest{tls} }}");
    let receiver = start_with_receivers(&receiver_dir, receivers, "").await;
    let mut deployment = deployment_on(&broker, &dir, "");
    deployment.kafka = tls;
    let [server] = deployment.start(Some(1), [("one", "all")]).await.unwrap();
    send_batches_with_retries(&server, [0]).await;
    server.settle().await.unwrap();
    assert_eq!(complete_count(&server, "").await, batch_spans([0]));

    // A certificate without its key is a problem until the key is there.
    let problem = r#"takt_problems{kind="ingest.kafka.tls_*"}"#;
    write(&dir, "identity", &new.certificate);
    wait_for_metric(&server, problem, 1).await;
    write(&dir, "identity", &new.key_and_certificate);
    wait_for_metric(&server, problem, 0).await;

    // From now on, the broker accepts only the new certificate.
    write(&dir, "truststore", &new.certificate);
    broker.restart().await.unwrap();
    send_batches_with_retries(&server, [1]).await;
    finds(&server, "", batch_spans(0..2)).await;

    let producer: FutureProducer = client_config(&address)
        .set("security.protocol", "ssl")
        .set("ssl.ca.location", &ca)
        .set("ssl.certificate.location", &identity)
        .set("ssl.key.location", &identity)
        .create()
        .unwrap();
    let request = batch_request(2);
    let record = FutureRecord::<(), _>::to("otlp_spans").payload(&request);
    producer.send(record, TIMEOUT).await.unwrap();
    finds(&receiver, "", batch_spans([2])).await;
}
