#[tokio::main]
async fn main() -> Result<(), takt_admin::Error> {
    let request = takt_admin::v1::ListTenantsRequest::default();
    let page = takt_admin::Client::from_env()?.call(request).await?;
    println!("{:#?}", page.tenants);
    Ok(())
}
