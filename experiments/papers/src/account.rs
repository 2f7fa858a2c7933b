//! A data type without a merge: an account that is never overdrawn. Two concurrent withdrawals could overdraw it, so it needs a log.

use serde::{Deserialize, Serialize};
use tidemark::strategy::{Author, Bytes, DataType, Value};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Account {
    balance: u64,
}

#[derive(Deserialize)]
pub(crate) enum Command {
    Deposit(u64),
    Withdraw(u64),
    Balance,
}

impl DataType for Account {
    type Command = Command;

    /// Applies a deposit, a withdrawal or a balance query, and replies with the resulting balance.
    fn apply(&mut self, command: Command, _: Author) -> Result<Vec<Bytes>, String> {
        let balance = self.balance;
        self.balance = match command {
            Command::Deposit(amount) => balance
                .checked_add(amount)
                .ok_or("the balance would not fit in 64 bits")?,
            Command::Withdraw(amount) => balance
                .checked_sub(amount)
                .ok_or_else(|| format!("the balance is only {balance}"))?,
            Command::Balance => balance,
        };
        Ok(vec![self.balance.to_string().into()])
    }

    fn value(&self) -> Value {
        Value::String(self.balance.to_string().into())
    }
}
