//! Creates the files that tests query.

use std::fmt::Write;
use std::path::Path;

use datafusion::dataframe::DataFrameWriteOptions;
use datafusion::prelude::SessionContext;

/// A CSV file of `rows` sales: `id,customer,item,amount`. There are `customers` customers.
pub fn sales_csv(path: &Path, from: u64, rows: u64, customers: u64) {
    let mut text = String::from("id,customer,item,amount\n");
    for id in from..from + rows {
        let mixed = mix(id);
        let (customer, item, amount) = (mixed % customers, mixed / 7 % 100, mixed / 11 % 10_000);
        writeln!(text, "{id},{customer},item{item},{amount}").unwrap();
    }
    std::fs::write(path, text).unwrap();
}

/// A directory of `files` such files, with `rows` rows each.
pub fn sales_directory(path: &Path, files: u64, rows: u64, customers: u64) {
    std::fs::create_dir_all(path).unwrap();
    for file in 0..files {
        sales_csv(&path.join(format!("{file:03}.csv")), file * rows, rows, customers);
    }
}

/// The customers as CSV: `customer,country`.
pub fn customers_csv(path: &Path, customers: u64) {
    let mut text = String::from("customer,country\n");
    for customer in 0..customers {
        writeln!(text, "{customer},country{}", mix(customer) % 17).unwrap();
    }
    std::fs::write(path, text).unwrap();
}

/// Makes a directory of Parquet files of what a query says.
pub async fn parquet(query: &str, directory: &Path) {
    let session = SessionContext::new().enable_url_table();
    let frame = session.sql(query).await.unwrap();
    let options = DataFrameWriteOptions::new();
    frame.write_parquet(directory.to_str().unwrap(), options, None).await.unwrap();
}

/// SplitMix64: the same everywhere, and looks like chance.
fn mix(number: u64) -> u64 {
    synod_random::SplitMix64::new(number).draw()
}
