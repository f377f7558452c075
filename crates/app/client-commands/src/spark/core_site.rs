//! Hadoop's own files of settings. Pure.

use super::properties::Setting;
use quick_xml::escape::escape;

/// What Spark uses, too. With Hadoop's default of 4 KiB, its shell needs a quarter more time for a large download.
const BUFFER_BYTES: &str = "65536";

/// The settings that Spark would pass on to Hadoop.
pub(super) fn of_spark(settings: Vec<Setting>) -> Vec<Setting> {
    let of_hadoop =
        |(name, value): Setting| Some((name.strip_prefix("spark.hadoop.")?.to_owned(), value));
    let buffer = ("io.file.buffer.size".to_owned(), BUFFER_BYTES.to_owned());
    settings.into_iter().filter_map(of_hadoop).chain([buffer]).collect()
}

pub(super) fn format(settings: &[Setting]) -> String {
    let property = |(name, value): &Setting| {
        format!(
            "  <property><name>{}</name><value>{}</value></property>\n",
            escape(name),
            escape(value)
        )
    };
    format!(
        "<configuration>\n{}</configuration>\n",
        settings.iter().map(property).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_settings_of_hadoop_are_written_and_values_stay_text() {
        let settings = [("spark.master", "local"), ("spark.hadoop.a", "<&>")]
            .map(|(name, value)| (name.into(), value.into()));
        let xml = format(&of_spark(settings.into()));
        assert!(
            xml.contains("<name>a</name><value>&lt;&amp;&gt;</value>") && !xml.contains("local"),
            "{xml}"
        );
    }
}
