//! Runs the README's examples in order: creates the tenant `shop`, then watches for changes until you stop it.

use std::time::Duration;

use futures::TryStreamExt;
use takt_admin::{Client, Credential, Error, Oidc, Reason, v1};

#[tokio::main]
async fn main() -> Result<(), Error> {
    let client = match std::env::var_os("CLIENT_SECRET") {
        Some(secret) => sign_in(secret.to_string_lossy().into_owned())?,
        None => Client::from_env()?,
    };
    create(&client).await?;
    mask_emails(&client).await?;
    try_out(&client).await?;
    list(&client).await?;
    watch(&client).await
}

fn sign_in(client_secret: String) -> Result<Client, Error> {
    let client = Client::builder()
        .endpoint("https://takt.example:3200")
        .credential(Credential::oidc(Oidc {
            issuer: "https://login.takt.example".into(),
            client_id: "provisioner".into(),
            client_secret,
            ..Default::default()
        }))
        .timeout(Duration::from_secs(10))
        .build()?;
    Ok(client)
}

async fn create(client: &Client) -> Result<(), Error> {
    let request = v1::CreateTenantRequest {
        tenant: "shop".into(),
        ..Default::default()
    };
    match client.call(request).await {
        Ok(created) => println!("{:?}", created.tenant),
        Err(error) if error.reason == Some(Reason::TenantExists) => println!("it is there"),
        Err(error) => return Err(error),
    }
    Ok(())
}

async fn mask_emails(client: &Client) -> Result<(), Error> {
    let shop = v1::Scope {
        scope: Some(v1::scope::Scope::Tenant("shop".into())),
    };
    let request = v1::CreateAttributeRuleRequest {
        scope: Some(shop),
        definition: r#"{"name": "email", "action": "mask", "detect": "email"}"#.into(),
        ..Default::default()
    };
    client.call(request).await?;
    Ok(())
}

async fn try_out(client: &Client) -> Result<(), Error> {
    let request = v1::DeleteTenantRequest {
        tenant: "shop".into(),
        ..Default::default()
    };
    let tried = client.dry_run().call(request).await?;
    println!("{}", tried.outcome.unwrap_or_default().sentences.join("\n"));
    Ok(())
}

async fn list(client: &Client) -> Result<(), Error> {
    let mut tenants = client.list(v1::ListTenantsRequest::default());
    while let Some(tenant) = tenants.try_next().await? {
        println!("{}", tenant.tenant);
    }
    Ok(())
}

async fn watch(client: &Client) -> Result<(), Error> {
    let mut revisions = client.watch(v1::WatchRequest {
        resources: vec![v1::Resource::Tenant.into()],
        ..Default::default()
    });
    while let Some(news) = revisions.try_next().await? {
        for change in &news.changes {
            println!("{}: {:?}", news.revision, change.subject);
        }
    }
    Ok(())
}
