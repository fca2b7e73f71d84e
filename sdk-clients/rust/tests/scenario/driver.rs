//! Runs the commands of `sdk-clients/scenario` with the Rust SDK. Each input line and output line is a JSON object.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor};
use serde_json::{Value, json};
use takt_admin::{Client, Credential, Error, Method, Oidc, Unary, v1};

const CONTRACT: &[u8] = include_bytes!("../../../../api/control-wire/src/gen/descriptors.bin");

struct Driver {
    contract: DescriptorPool,
    client: Option<Client>,
    watch: Option<BoxStream<'static, Result<v1::WatchResponse, Error>>>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let mut driver = Driver {
        contract: DescriptorPool::decode(CONTRACT)?,
        client: None,
        watch: None,
    };
    for line in std::io::stdin().lines() {
        let answer = match driver.run(&serde_json::from_str(&line?)?).await {
            Ok(answer) => answer,
            Err(failure) => refusal(&failure.downcast()?),
        };
        println!("{answer}");
    }
    Ok(())
}

impl Driver {
    async fn run(&mut self, step: &Value) -> Result<Value> {
        match (text(&step["do"]).as_str(), text(&step["method"]).as_str()) {
            ("connect", _) => self.client = Some(connect(step)?),
            ("call", "TenantService/CreateTenant") => {
                return self.call::<v1::CreateTenantRequest>(step).await;
            }
            ("call", "TenantService/GetTenant") => {
                return self.call::<v1::GetTenantRequest>(step).await;
            }
            ("call", "TenantService/UpdateTenant") => {
                return self.call::<v1::UpdateTenantRequest>(step).await;
            }
            ("call", "TenantService/DeleteTenant") => {
                return self.call::<v1::DeleteTenantRequest>(step).await;
            }
            ("call", "DecisionService/GetDecision") => {
                return self.call::<v1::GetDecisionRequest>(step).await;
            }
            ("call", "DecisionService/GetDecisionCounts") => {
                return self.call::<v1::GetDecisionCountsRequest>(step).await;
            }
            ("call", "SessionService/WhoAmI") => return self.call::<v1::WhoAmIRequest>(step).await,
            ("list", "TenantService/ListTenants") => return self.list(step).await,
            ("watch", _) => self.watch = Some(self.client(step)?.watch(self.request(step)?)),
            ("next", _) => {
                let watch = self.watch.as_mut().context("nothing is watched")?;
                let news = watch.try_next().await?.context("the watch has ended")?;
                return self.answer::<v1::WatchRequest>(&news);
            }
            _ => bail!("the driver does not know {step}"),
        }
        Ok(json!({}))
    }

    async fn call<R: Unary + Default>(&self, step: &Value) -> Result<Value> {
        let answer = self.client(step)?.call(self.request::<R>(step)?).await?;
        self.answer::<R>(&answer)
    }

    async fn list(&self, step: &Value) -> Result<Value> {
        let tenant = self.contract.get_message_by_name("takt.admin.v1.Tenant");
        let tenant = tenant.context("the contract has no tenants")?;
        let mut tenants = self
            .client(step)?
            .list(self.request::<v1::ListTenantsRequest>(step)?);
        let mut items = Vec::new();
        while let Some(item) = tenants.try_next().await? {
            items.push(to_json(tenant.clone(), &item)?);
        }
        Ok(json!({ "items": items }))
    }

    fn client(&self, step: &Value) -> Result<Client> {
        let client = self.client.clone().context("connect first")?;
        Ok(if step["dry_run"] == true {
            client.dry_run()
        } else {
            client
        })
    }

    fn request<R: Method + Default>(&self, step: &Value) -> Result<R> {
        let message = DynamicMessage::deserialize(self.method(R::PATH)?.input(), &step["request"])?;
        Ok(message.transcode_to()?)
    }

    fn answer<R: Method>(&self, answer: &R::Response) -> Result<Value> {
        Ok(json!({ "answer": to_json(self.method(R::PATH)?.output(), answer)? }))
    }

    fn method(&self, path: &str) -> Result<MethodDescriptor> {
        let (service, name) = path[1..].split_once('/').context("not a path")?;
        let service = self.contract.get_service_by_name(service);
        let method = service.and_then(|it| it.methods().find(|it| it.name() == name));
        method.with_context(|| format!("the contract has no `{path}`"))
    }
}

fn connect(step: &Value) -> Result<Client, Error> {
    let mut builder = Client::builder();
    for (name, value) in step.as_object().into_iter().flatten() {
        builder = match name.as_str() {
            "endpoint" => builder.endpoint(text(value)),
            "token" => builder.credential(Credential::token(text(value))),
            "token_file" => builder.credential(Credential::token_file(text(value))),
            "oidc" => builder.credential(Credential::oidc(Oidc {
                issuer: text(&value["issuer"]),
                client_id: text(&value["client_id"]),
                client_secret: text(&value["client_secret"]),
                ..Oidc::default()
            })),
            "timeout_seconds" => {
                builder.timeout(Duration::from_secs_f64(value.as_f64().unwrap_or_default()))
            }
            _ => builder,
        };
    }
    builder.build()
}

fn refusal(error: &Error) -> Value {
    // Convert the code's name to upper snake case, such as `NotFound` to `NOT_FOUND`.
    let mut code = String::new();
    for letter in format!("{:?}", error.code).chars() {
        if letter.is_uppercase() && !code.is_empty() {
            code.push('_');
        }
        code.push(letter.to_ascii_uppercase());
    }
    let reason = error.reason.map_or("", |reason| reason.as_str_name());
    json!({ "refusal": {
        "code": code,
        "reason": reason.trim_start_matches("REASON_"),
        "message": error.message,
        "field": error.field.as_deref().unwrap_or_default(),
    }})
}

fn to_json(descriptor: MessageDescriptor, message: &impl Message) -> Result<Value> {
    let mut dynamic = DynamicMessage::new(descriptor);
    dynamic.transcode_from(message)?;
    Ok(serde_json::to_value(dynamic)?)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
