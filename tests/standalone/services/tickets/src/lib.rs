// src/lib.rs
use std::io::{ErrorKind, Result};
use std::time::Duration;

use serf_io::fs::{self, File};
use serf_io::net::{TcpListener, TcpStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

pub const SECOND: Duration = Duration::from_secs(1);

/// Gives each connection a ticket, whose number it has never given out before.
pub async fn serve(listener: &TcpListener) -> Result<()> {
    let mut last = match File::open("last").await {
        Err(error) if error.kind() == ErrorKind::NotFound => 0,
        file => file?.read_u64().await?,
    };
    loop {
        let Ok((mut client, _)) = listener.accept().await else {
            sleep(SECOND / 10).await;
            continue;
        };
        last += 1;
        save(last).await?;
        let _ = client.write_u64(last).await;
    }
}

async fn save(last: u64) -> Result<()> {
    let mut file = File::create("last.new").await?;
    file.write_u64(last).await?;
    file.flush().await?;
    file.sync_all().await?;
    fs::rename("last.new", "last").await?;
    File::open(".").await?.sync_all().await
}

/// Takes a ticket from the server on this host.
pub async fn take(host: String) -> Result<u64> {
    let exchange = async { TcpStream::connect((host, 80)).await?.read_u64().await };
    timeout(SECOND, exchange).await?
}
