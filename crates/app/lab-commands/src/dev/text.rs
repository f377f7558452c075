//! The messages of `synod dev`. Pure.

use super::directory::Directory;
use super::nodes::NodePlan;
use std::fmt::Write;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;
use synod_declaration::Declaration;
use synod_s3_server::REGION;
use synod_text::quote;
use synod_tls::Identity;

/// An access key for a cluster without authentication.
const ANY_KEY: &str =
    "  export AWS_ACCESS_KEY_ID=synod\n  export AWS_SECRET_ACCESS_KEY=synod-dev\n";

/// Returns the message about a running cluster: its nodes, and commands to try. `needs_login` says that its file enables authentication.
pub(super) fn welcome(
    directory: &Directory,
    plans: &[&NodePlan],
    identity: Option<&Identity>,
    took: Duration,
    program: &str,
    needs_login: bool,
) -> String {
    let count = plans.len();
    let nodes = if count == 1 { "node" } else { "nodes" };
    let consensus = directory.settings.consensus;
    let state = if directory.resumed { "continues" } else { "runs" };
    let seconds = took.as_secs_f64();
    let mut out =
        format!("Synod {state}: {count} {nodes}, {consensus}, ready in {seconds:.1} s\n\n");
    let line = |out: &mut String, name: &str, client: &str, peer: &str, data: &str| {
        writeln!(out, "  {name:<5} {client:<23} {peer:<23} {data}").expect("a string takes it all");
    };
    line(&mut out, "node", "clients", "peers", "data");
    let shown = |url: String| match identity {
        Some(_) => url.replace("http://", "https://"),
        None => url,
    };
    for plan in plans {
        let data = plan.data.display().to_string();
        let (client, peer) = (shown(plan.client_url()), shown(plan.peer_url()));
        line(&mut out, &plan.name, &client, &peer, &data);
    }
    if let Some(first) = plans.first() {
        out.push_str(&format!("\nThe console is at {}/\n", shown(first.client_url())));
        out.push_str(&format!("Sagas go to {}/api/dtmsvr\n", shown(first.client_url())));
    }
    out.push_str(&zookeeper(plans));
    out.push_str(&s3(plans, identity, program, needs_login));
    out.push_str(&webhdfs(plans, identity));
    out.push_str(&kafka(plans));
    if let Some(port) = plans.iter().find_map(|plan| plan.dynamodb_port) {
        let url = shown(format!("http://127.0.0.1:{port}"));
        out.push_str(&format!(
            "\nDynamoDB's clients use S3's access key, and AWS_ENDPOINT_URL_DYNAMODB={url}\n\
             \x20 For its streams, add AWS_ENDPOINT_URL_DYNAMODB_STREAMS={url}\n"
        ));
    }
    if let Some(port) = plans.iter().find_map(|plan| plan.postgres_port) {
        out.push_str(&format!(
            "\nPostgreSQL's clients run SQL at postgresql://root@127.0.0.1:{port}/synod\n"
        ));
    }
    out.push_str(&commands(plans, identity, program, needs_login));
    out
}

/// Follows the welcome.
pub(super) fn applied(declaration: &Declaration) -> String {
    let logins = match declaration.resources.enables_authentication() {
        true => " It enables authentication, so clients need its users and access keys.",
        false => "",
    };
    format!("\n{} is applied.{logins}\n", declaration.path)
}

/// Where clients of ZooKeeper connect.
fn zookeeper(plans: &[&NodePlan]) -> String {
    let port = |plan: &&NodePlan| Some(format!("127.0.0.1:{}", plan.zookeeper_port?));
    let ports: Vec<String> = plans.iter().filter_map(port).collect();
    match ports.len() {
        0 => "\nThe ports for ZooKeeper's clients are taken.\n".to_owned(),
        _ => format!("\nZooKeeper's clients connect to {}\n", ports.join(",")),
    }
}

/// Where clients of S3 connect, and the variables that configure them.
fn s3(
    plans: &[&NodePlan],
    identity: Option<&Identity>,
    program: &str,
    needs_login: bool,
) -> String {
    let scheme = if identity.is_some() { "https" } else { "http" };
    let url = |plan: &&NodePlan| Some(format!("{scheme}://127.0.0.1:{}", plan.s3_port?));
    let urls: Vec<String> = plans.iter().filter_map(url).collect();
    let Some(first) = urls.first() else { return String::new() };
    let authority = identity.map_or(String::new(), |identity| {
        format!("  export AWS_CA_BUNDLE={}\n", shell_word(&identity.certificate))
    });
    // The file's secrets are not printed: this output often ends up in the log of a CI job.
    let (key, advice) = if needs_login {
        ("", "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to an access key of the file, or")
    } else {
        (ANY_KEY, "Any key works until you enable authentication; then")
    };
    format!(
        "\nS3 clients connect to {}\n\
         \x20 export AWS_ENDPOINT_URL={first}\n\
         {key}\
         \x20 export AWS_DEFAULT_REGION={REGION}\n\
         {authority}\
         {advice} use `{program} user key create`.\n",
        urls.join(",")
    )
}

/// Where Hadoop's clients connect. A URL names one node.
fn webhdfs(plans: &[&NodePlan], identity: Option<&Identity>) -> String {
    let scheme = if identity.is_some() { "swebhdfs" } else { "webhdfs" };
    let url = |plan: &&NodePlan| Some(format!("{scheme}://127.0.0.1:{}", plan.webhdfs_port?));
    let urls: Vec<String> = plans.iter().filter_map(url).collect();
    if urls.is_empty() {
        return String::new();
    }
    format!("\nHadoop's clients connect to {}\n", urls.join(" or "))
}

fn kafka(plans: &[&NodePlan]) -> String {
    let address = |plan: &&NodePlan| Some(format!("127.0.0.1:{}", plan.kafka_port?));
    let addresses: Vec<String> = plans.iter().filter_map(address).collect();
    if addresses.is_empty() {
        return String::new();
    }
    format!("\nKafka's clients connect to {}\n", addresses.join(","))
}

/// A path as a shell reads it, in any working directory.
fn shell_word(path: &Path) -> String {
    quote(&std::path::absolute(path).as_deref().unwrap_or(path).display().to_string())
}

fn commands(
    plans: &[&NodePlan],
    identity: Option<&Identity>,
    program: &str,
    needs_login: bool,
) -> String {
    let all: Vec<String> =
        plans.iter().map(|plan| format!("127.0.0.1:{}", plan.client_port)).collect();
    let all = all.join(",");
    let first = format!("127.0.0.1:{}", plans[0].client_port);
    // Client commands use 127.0.0.1:2379 by default, unless a profile sends them to another cluster.
    let is_default = plans[0].client_port == 2379 && synod_cli::profile::find().is_none();
    let at = if is_default { String::new() } else { format!(" --endpoints {first}") };
    let believed =
        identity.map(|one| format!(" --cacert {}", one.certificate.display())).unwrap_or_default();
    let login = if needs_login { " --user root" } else { "" };
    let at = format!("{at}{believed}{login}");
    format!(
        "\nTry, in another terminal:\n\
         \x20 {program} put greeting hello{at}\n\
         \x20 {program} get greeting{at}\n\
         \x20 {program} watch greeting{at}\n\
         \x20 {program} status --endpoints {all}{believed}{login}\n\
         \x20 etcdctl --endpoints {all}{believed}{login} endpoint status\n\
         \nCtrl-C stops the cluster. The same command continues it; --fresh starts a new one.\n"
    )
}

/// Returns the message about a node that ended unexpectedly.
pub(super) fn node_ended(
    plan: &NodePlan,
    status: &std::io::Result<ExitStatus>,
    left: usize,
    restart: &str,
) -> String {
    let name = &plan.name;
    let how = match status {
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    let others = match left {
        0 => "No node is left.".to_owned(),
        1 => "One node is left.".to_owned(),
        left => format!("{left} nodes are left."),
    };
    format!("node {name} has ended: {how}. {others} To start it again:\n  {restart}\n")
}

/// Returns the message about a node that was removed from the cluster.
pub(super) fn node_removed(plan: &NodePlan) -> String {
    let (name, data) = (&plan.name, plan.data.display());
    format!("node {name} was removed from the cluster; its data in {data} can be deleted\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_quoted_if_a_shell_would_change_it() {
        assert_eq!(shell_word(Path::new("/data/tls/cert.pem")), "/data/tls/cert.pem");
        assert_eq!(shell_word(Path::new("/Ann's $data")), r"'/Ann'\''s $data'");
    }
}
