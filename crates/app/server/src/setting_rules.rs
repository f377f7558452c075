//! What the service for `synod config` needs to know of the settings.

use crate::config_file;
use crate::data_limits::RETENTION_DEFAULT_HOURS;
use crate::settings::{DECLARED, Declaration, RETENTION, check_together, check_value, find};
use synod_admin_server::SettingRules;
use synod_api::synod::cluster::v1::Setting;
use synod_cli::settings_file::most_similar;

pub(crate) fn rules() -> SettingRules {
    SettingRules {
        known: DECLARED.iter().map(describe).collect(),
        check_name,
        check_value,
        check_together,
    }
}

fn describe(declaration: &Declaration) -> Setting {
    Setting {
        name: declaration.name.clone(),
        default_value: match declaration.name.as_str() {
            RETENTION => format!("{RETENTION_DEFAULT_HOURS}h"),
            _ => declaration.default_text().to_owned(),
        },
        needs_restart: declaration.needs_restart(),
        is_secret: declaration.is_secret(),
        description: declaration.help.to_owned(),
        ..Setting::default()
    }
}

fn check_name(name: &str) -> Result<(), String> {
    if find(name).is_some() {
        return Ok(());
    }
    if name.ends_with("-without-client-certs") {
        return Err(
            "name the ports in one setting, as in `synod config set without-client-certs s3,kafka`"
                .to_owned(),
        );
    }
    if config_file::keys(&config_file::command()).contains(&name) {
        return Err(format!(
            "{name} is a flag of each node, not a setting of the cluster: write it into the nodes' configuration files"
        ));
    }
    let names: Vec<_> = DECLARED.iter().map(|declaration| declaration.name.as_str()).collect();
    // The name is not quoted: it may be a secret in the wrong place.
    Err(match most_similar(name, &names) {
        Some(best) => format!("there is no such setting: did you mean `{best}`?"),
        None => "there is no such setting: `synod config list` shows all".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_name_gets_a_suggestion() {
        assert!(rules().known.iter().all(|it| check_name(&it.name).is_ok()));
        assert!(check_name("max-txn-op").unwrap_err().contains("`max-txn-ops`"));
        assert!(check_name("data-dir").unwrap_err().contains("flag of each node"));
    }
}
