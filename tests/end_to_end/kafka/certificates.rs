//! Tests the renewal of the client certificate with which Takt connects to Kafka.

use rdkafka::ClientConfig;
use rdkafka::producer::{FutureProducer, FutureRecord};

use super::*;

/// Returns a new certificate for loopback, and its key followed by that certificate.
fn certificate() -> (String, String) {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let pem = made.cert.pem();
    let with_key = made.signing_key.serialize_pem() + pem.as_str();
    (pem, with_key)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn the_journal_and_the_receiver_use_a_renewed_kafka_client_certificate() {
    let (dir, receiver_dir, corpus) = (directory(), directory(), shop());
    let write = |name: &str, contents: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, contents).expect("a file");
        path.display().to_string()
    };
    let (of_broker, old, new) = (certificate(), certificate(), certificate());
    let (authority, keys) = (write("ca", &of_broker.0), write("keys", &of_broker.1));
    let (trusted, identity) = (write("trusted", &old.0), write("identity", &old.1));
    let secured = format!(
        "listener.security.protocol.map=CLIENTS:SSL,WITHIN:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.type=PEM\nssl.keystore.location={keys}\nssl.client.auth=required\n\
         ssl.truststore.type=PEM\nssl.truststore.location={trusted}\nauto.create.topics.enable=true\n"
    );
    let mut broker = broker(&dir, &secured).await;
    let tls = format!(
        ", tls_enabled: true, tls_ca_path: {authority}, tls_cert_path: {identity}, tls_key_path: {identity}"
    );
    let mut receiver = crate::start(&receiver_dir, "").await;
    let address = broker.address();
    let receivers = format!(", kafka: {{ brokers: \"{address}\", initial_offset: earliest{tls} }}");
    crate::receivers::restart(&mut receiver, receivers, "").await;
    let mut deployment = deployment(&dir, &broker, "");
    deployment.kafka = tls;
    let started = deployment.start(Some(1), [("one", "all")]).await;
    let [all] = started.expect("it starts");
    let request = |index: usize| corpus.request(index, ReplayOptions::default());
    let spans = |index: usize| corpus.request_span_count(index) as u64;
    let resend = async |index: usize| {
        let sent = eventually(SOON, || async {
            Ok(all.sender().await?.send(request(index)).await?)
        });
        let sent = sent.await;
        assert!(sent.is_ok(), "{sent:?}\n{}", all.log());
    };
    resend(0).await;
    finds(&all, "", spans(0)).await;

    let problem = "takt_problems{kind=\"ingest.kafka.tls_*\"}";
    write("identity", &new.0);
    reaches(&all, problem, 1).await;
    write("identity", &new.1);
    reaches(&all, problem, 0).await;
    write("trusted", &new.0);
    broker.restart().await.expect("it starts again");
    resend(1).await;
    finds(&all, "", spans(0) + spans(1)).await;

    let producer: FutureProducer = ClientConfig::new()
        .set("bootstrap.servers", &address)
        .set("security.protocol", "ssl")
        .set("ssl.ca.location", &authority)
        .set("ssl.certificate.location", &identity)
        .set("ssl.key.location", &identity)
        .create()
        .expect("a client");
    let value = request(2).to_vec();
    let record = FutureRecord::<(), _>::to("otlp_spans").payload(&value);
    producer.send(record, SOON).await.expect("it is written");
    finds(&receiver, "", spans(2)).await;
}
