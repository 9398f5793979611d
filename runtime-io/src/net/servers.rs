//! What axum and tonic implement for tokio's sockets.

#[cfg(feature = "axum")]
impl axum::serve::Listener for super::TcpListener {
    type Io = super::TcpStream;
    type Addr = std::net::SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        use crate::either::Either::{Real, Simulated};

        match &mut self.0 {
            Real(listener) => {
                let (stream, peer) = axum::serve::Listener::accept(listener).await;
                (super::TcpStream(Real(stream)), peer)
            }
            Simulated(_) => loop {
                // As axum does, this waits after any error but that of one connection.
                match Self::accept(self).await {
                    Ok(accepted) => return accepted,
                    Err(error) if error.kind() == std::io::ErrorKind::ConnectionAborted => {}
                    Err(_) => tokio::time::sleep(std::time::Duration::from_secs(1)).await,
                }
            },
        }
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        Self::local_addr(self)
    }
}

#[cfg(feature = "tonic")]
impl tonic::transport::server::Connected for super::TcpStream {
    type ConnectInfo = tonic::transport::server::TcpConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        Self::ConnectInfo {
            local_addr: self.local_addr().ok(),
            remote_addr: self.peer_addr().ok(),
        }
    }
}
