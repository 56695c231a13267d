//! crates.io's rs-consul against an agent on 127.0.0.1:8500.

use rs_consul::types::{
    CreateOrUpdateKeyRequest, DeleteKeyRequest, GetServiceNodesRequest, ReadKeyRequest,
    RegisterEntityPayload, RegisterEntityService,
};
use rs_consul::{Config, Consul};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    #[expect(deprecated, reason = "the client is built with it")]
    rustls::crypto::ring::default_provider().install_default().map_err(|_| "no cryptography")?;
    let address = "http://127.0.0.1:8500".to_owned();
    let client = Consul::new(Config { address, ..Config::default() });
    let write = CreateOrUpdateKeyRequest::builder().key("rust/a").build();
    assert!(client.create_or_update_key(write, b"1".to_vec()).await?.0);
    let read = client.read_key(ReadKeyRequest::builder().key("rust/a").build()).await?;
    assert_eq!(read.response[0].value.as_deref(), Some("1"));
    let service = RegisterEntityService::builder().Service("rust".to_owned()).Port(82).build();
    let entity = RegisterEntityPayload::builder()
        .Node("elsewhere".to_owned())
        .Address("10.0.0.1".to_owned())
        .Service(service)
        .build();
    client.register_entity(&entity).await?;
    let wanted = GetServiceNodesRequest::builder().service("rust").build();
    let nodes = client.get_service_nodes(wanted, None).await?.response;
    assert_eq!((nodes.len(), nodes[0].service.port), (1, 82));
    assert!(client.delete_key(DeleteKeyRequest::builder().key("rust/a").build()).await?);
    println!("rs-consul: all answers are right");
    Ok(())
}
