//! The key-value store in elara. The module around this one chooses its sockets.

use std::sync::Arc;

use elara_tokio::{Cluster, Operation, Value};

use super::service::Server;
use crate::shapes::Shape;

pub fn cluster(shape: Shape) -> Cluster<Arc<Server>> {
    let number = |value| if let Value::Int(number) = value { Some(number) } else { None };
    elara_tokio::service(async move |host| Ok(Server::start(host.index() as u8, shape).await?))
        .client(&["read", "write"], async move |node, Operation { key, value, .. }| {
            let key = number(key).expect("a key is a number");
            let answer = node.service().await.execute(key, number(value)).await;
            answer.map(|answer| answer.map_or(Value::Nil, Value::Int))
        })
        .nodes(usize::from(shape.nodes))
        .set(format!(r#"workload.clients=[{{"count":{}}}]"#, shape.clients))
        .set(format!("workload.keys={}", shape.keys))
        .set(format!("workload.think={}ms", shape.pause.as_millis()))
}
