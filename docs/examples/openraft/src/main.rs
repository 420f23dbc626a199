//! One server as a real process: `replicated-map ID FOLDER ADDRESS...`. The ids count from 0.

use replicated_map::server::{Server, Settings};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, folder, addresses @ ..] = &arguments[..] else {
        return Err("usage: replicated-map ID FOLDER ADDRESS...".into());
    };
    let addresses = addresses.iter().map(|address| address.parse()).collect::<Result<_, _>>()?;
    let server = Server::start(Settings::new(id.parse()?, folder.into(), addresses)).await?;
    Err(server.run().await.into())
}
