//! Passes calls through the example's barrier. `test_barriers.py` describes input and output.

#[path = "../../../../../docs/examples/sagas/barrier.rs"]
mod barrier;

use std::error::Error;

type Failure = Box<dyn Error>;

fn main() -> Result<(), Failure> {
    let database = std::env::args().nth(1).ok_or("name the database")?;
    if database.starts_with("postgresql:") {
        let mut client = postgres::Client::connect(&database, postgres::NoTls)?;
        return serve(|sql, values| match values {
            [a, b, c] => Ok(client.execute(sql, &[a, b, c])?),
            _ => Ok(client.execute(sql, &[])?),
        });
    }
    let file = rusqlite::Connection::open(database)?;
    serve(|sql, values| Ok(file.execute(sql, rusqlite::params_from_iter(values))? as u64))
}

fn serve(mut execute: impl FnMut(&str, &[&str]) -> Result<u64, Failure>) -> Result<(), Failure> {
    execute(barrier::TABLE, &[])?;
    for line in std::io::stdin().lines() {
        let line = line?;
        let Some((gid, op)) = line.split_once(' ') else {
            execute(&line, &[])?;
            println!("{line}");
            continue;
        };
        execute("BEGIN", &[])?;
        let execute = |sql: &str, values: [&str; 3]| execute(sql, &values);
        let verdict = match op {
            "query" => barrier::has_committed(execute, gid)?.to_string(),
            _ => format!("{:?}", barrier::enter(execute, [gid, "00", op])?),
        };
        println!("{}", verdict.to_lowercase());
    }
    Ok(())
}
