//! Writes values and reads them back, for the benchmark in `experiments/benches/wide`. It prints how many values came back.
//!
//! Its arguments are a node's address, `keys` or `topic`, and twice the number of values.

use std::error::Error;
use tidemark_client::Client;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [address, kind, calls] = &arguments[..] else {
        return Err("give an address, `keys` or `topic`, and the number of calls".into());
    };
    let client = Client::connect([address]).await?;
    let values = calls.parse::<u64>()? / 2;
    let found = match kind.as_str() {
        "keys" => use_keys(client, values).await?,
        "topic" => use_topic(client, values).await?,
        _ => return Err(format!("the kind is {kind}; choose keys or topic").into()),
    };
    println!("{found}");
    Ok(())
}

async fn use_keys(mut client: Client, values: u64) -> Result<u64, Box<dyn Error>> {
    let mut found = 0;
    for number in 0..values {
        let key = format!("key{number}");
        client.put_blind(&key, VALUE).await?;
        let value = client.get(&key).await?.value()?;
        found += u64::from(value.is_some_and(|value| value == VALUE));
    }
    Ok(found)
}

async fn use_topic(mut client: Client, values: u64) -> Result<u64, Box<dyn Error>> {
    let mut found = 0;
    for offset in 0..values {
        client.put_blind(TOPIC, VALUE).await?;
        found += client.read_topic(TOPIC, Some(offset)).await?.records.len() as u64;
    }
    Ok(found)
}

const TOPIC: &str = "topic/one";
const VALUE: &[u8] = &[b'x'; 100];
