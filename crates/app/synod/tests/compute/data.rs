//! Generates input files and computes the expected results directly.

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use datafusion::parquet::arrow::ArrowWriter;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Sales of some regions, as a directory of files.
pub struct Sales {
    pub directory: PathBuf,
    pub rows: Vec<(i64, &'static str, i64)>,
}

const REGIONS: [&str; 5] = ["north", "south", "east", "west", "home"];

impl Sales {
    fn plan(directory: PathBuf, rows: i64) -> Self {
        fs::create_dir(&directory).unwrap();
        let region = |id: i64| REGIONS[usize::try_from(id * id + id / 7).unwrap() % REGIONS.len()];
        let rows = (0..rows).map(|id| (id, region(id), id * 7919 % 1000)).collect();
        Self { directory, rows }
    }

    /// As so many CSV files.
    pub fn csv(directory: PathBuf, rows: i64, files: usize) -> Self {
        let sales = Self::plan(directory, rows);
        for (number, part) in sales.parts(files).enumerate() {
            let mut text = "id,region,amount\n".to_owned();
            for (id, region, amount) in part {
                writeln!(text, "{id},{region},{amount}").unwrap();
            }
            fs::write(sales.directory.join(format!("{number}.csv")), text).unwrap();
        }
        sales
    }

    /// As so many Parquet files.
    pub fn parquet(directory: PathBuf, rows: i64, files: usize) -> Self {
        let sales = Self::plan(directory, rows);
        for (number, part) in sales.parts(files).enumerate() {
            let ids = part.iter().map(|(id, ..)| *id).collect::<Int64Array>();
            let regions = part.iter().map(|(_, region, _)| Some(*region)).collect::<StringArray>();
            let amounts = part.iter().map(|(.., amount)| *amount).collect::<Int64Array>();
            let columns: [(&str, ArrayRef); 3] = [
                ("id", Arc::new(ids)),
                ("region", Arc::new(regions)),
                ("amount", Arc::new(amounts)),
            ];
            let batch = RecordBatch::try_from_iter(columns).unwrap();
            let file = File::create(sales.directory.join(format!("{number}.parquet"))).unwrap();
            let mut writer = ArrowWriter::try_new(file, batch.schema(), None).unwrap();
            writer.write(&batch).unwrap();
            writer.close().unwrap();
        }
        sales
    }

    fn parts(&self, files: usize) -> impl Iterator<Item = &[(i64, &'static str, i64)]> {
        self.rows.chunks(self.rows.len().div_ceil(files))
    }

    /// A definition of the table `sales`.
    pub fn definition(&self, format: &str) -> String {
        let options = if format == "CSV" { " OPTIONS ('has_header' 'true')" } else { "" };
        let directory = self.directory.display();
        format!(
            "CREATE EXTERNAL TABLE sales STORED AS {format} LOCATION '{directory}/'{options};\n"
        )
    }

    /// For each region: how many sales, and the sum of their amounts.
    pub fn by_region(&self) -> BTreeMap<&'static str, (i64, i64)> {
        let mut regions = BTreeMap::new();
        for (_, region, amount) in &self.rows {
            let (count, sum) = regions.entry(*region).or_insert((0, 0));
            (*count, *sum) = (*count + 1, *sum + amount);
        }
        regions
    }
}

/// A directory of text files, and how often each word stands in them.
pub struct Text {
    pub directory: PathBuf,
    pub counts: BTreeMap<String, u64>,
}

impl Text {
    pub fn new(directory: PathBuf, files: usize, lines: usize) -> Self {
        fs::create_dir(&directory).unwrap();
        let mut counts = BTreeMap::new();
        for file in 0..files {
            let mut text = String::new();
            for line in 0..lines {
                let number = file * lines + line;
                let words = [number % 97, number % 13, number * number % 1009];
                let words = words.map(|word| format!("word{word}"));
                for word in &words {
                    *counts.entry(word.clone()).or_default() += 1;
                }
                text += &(words.join(" ") + "\n");
            }
            fs::write(directory.join(format!("{file}.txt")), text).unwrap();
        }
        Self { directory, counts }
    }
}

/// What `uniq -c` wrote into the parts of a job's output; fails unless it is whole.
pub fn counted(output: &Path, parts: usize) -> BTreeMap<String, u64> {
    assert!(output.join("_SUCCESS").exists(), "the output is not whole");
    let mut counts = BTreeMap::new();
    for part in 0..parts {
        let text = fs::read_to_string(output.join(format!("part-{part:05}"))).unwrap();
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let [count, word] = words[..] else { panic!("not a count and a word: {line:?}") };
            let before = counts.insert(word.to_owned(), count.parse().unwrap());
            assert_eq!(before, None, "{word} was counted twice");
        }
    }
    counts
}
