//! The commands of ZooKeeper's admin server: what the four-letter words tell, and some more, as JSON.

mod json;

use crate::hub::{Client, SharedHub};
use crate::monitor::{
    Counters, Lines, Member, Mode, NEEDS_LOGIN, NOT_SERVING, Process, Reply, Server, VERSION,
    buffer_sizes, grouped, last_operation, text_of, whole_ms,
};
use crate::traffic::{Summary, Traffic, milliseconds};
use serde_json::{Map, Value, json};
use synod_mvcc::ReadError;

/// The commands, each with all its names. The first one is in the response.
const COMMANDS: [&[&str]; 28] = [
    &["configuration", "conf", "config"],
    &["connection_stat_reset", "crst"],
    &["connections", "cons"],
    &["dirs"],
    &["dump"],
    &["environment", "env", "envi"],
    &["get_trace_mask", "gtmk"],
    &["hash"],
    &["initial_configuration", "icfg"],
    &["is_read_only", "isro"],
    &["last_snapshot", "lsnp"],
    &["leader", "lead"],
    &["monitor", "mntr"],
    &["observer_connection_stat_reset", "orst"],
    &["observers", "obsr"],
    &["restore", "rest"],
    &["ruok"],
    &["server_stats", "srvr"],
    &["set_trace_mask", "stmk"],
    &["snapshot", "snap"],
    &["stat_reset", "srst"],
    &["stats", "stat"],
    &["system_properties", "sysp"],
    &["voting_view"],
    &["watch_summary", "wchs"],
    &["watches", "wchc"],
    &["watches_by_path", "wchp"],
    &["zabstate"],
];

/// A request for `/commands/NAME?QUERY`.
#[derive(Clone, Copy, Debug)]
pub struct Command<'a> {
    /// One of the command's names.
    pub name: &'a str,
    /// The parameters; empty if there are none.
    pub query: &'a str,
}

/// The first name of every command.
pub fn names() -> impl Iterator<Item = &'static str> {
    COMMANDS.iter().map(|names| names[0])
}

impl Command<'_> {
    /// The first name of the command, if there is such a command.
    #[must_use]
    pub fn known(&self) -> Option<&'static str> {
        COMMANDS.iter().find(|names| names.contains(&self.name)).map(|names| names[0])
    }
}

impl Process {
    /// The response of a node that does not serve: it is starting, or has no leader.
    #[must_use]
    pub fn answer_command(&self, command: Command<'_>) -> String {
        let Some(name) = command.known() else {
            return failure(command.name, &format!("Unknown command: {}", command.name));
        };
        let fields = match name {
            "environment" | "system_properties" => object(self.environment()),
            "get_trace_mask" => json!({ "tracemask": self.trace_mask.get() }),
            "set_trace_mask" => {
                let mask = command.query.split('&').find_map(|it| it.strip_prefix("traceMask="));
                let Some(mask) = mask.and_then(|mask| mask.parse().ok()) else {
                    return failure(name, "setTraceMask requires long traceMask argument");
                };
                json!({ "tracemask": self.trace_mask.set(mask) })
            }
            "zabstate" => json!({ "voting": false, "zabstate": "" }),
            _ => return failure(command.name, NOT_SERVING),
        };
        success(name, fields)
    }
}

impl<S: SharedHub> Server<'_, S> {
    /// The response to a command.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn answer_command(&self, command: Command<'_>) -> Result<Reply<String>, ReadError> {
        let (name, mode) = (command.known().unwrap_or_default(), self.host.mode());
        let fields = match name {
            "dump" | "watches" | "watches_by_path" | "connection_stat_reset" | "stat_reset"
                if !self.host.is_open =>
            {
                return Ok(Reply::Refused(failure(name, NEEDS_LOGIN)));
            }
            "snapshot" | "restore" => {
                return Ok(Reply::Done(failure(name, "not supported: use `synod backup`")));
            }
            "leader" if mode == Mode::Standalone => {
                return Ok(Reply::Done(failure(name, "server is not initialized")));
            }
            "configuration" => self.settings(),
            "connection_stat_reset" => {
                self.hub.lock().reset_traffic_of_clients();
                json!({})
            }
            "connections" => self.connections(detailed),
            "dirs" => {
                json!({ "datadir_size": self.host.data_bytes, "logdir_size": self.host.data_bytes })
            }
            "dump" => self.sessions()?,
            "hash" => json!({ "digests": [] }),
            "initial_configuration" => {
                json!({ name: text_of(&self.configuration(), "", '=') })
            }
            "is_read_only" => json!({ "read_only": false }),
            // As a ZooKeeper that has taken none.
            "last_snapshot" => json!({ "zxid": "ffffffffffffffff", "timestamp": -1 }),
            "leader" => self.leader(),
            "monitor" => object(self.monitored(0)?),
            "observer_connection_stat_reset" | "ruok" => json!({}),
            "observers" => self.observers(),
            "server_stats" => self.server_stats()?,
            "stat_reset" => {
                *self.hub.lock().traffic() = Traffic::default();
                json!({})
            }
            "stats" => merged(self.server_stats()?, self.connections(brief)),
            "voting_view" => self.voting_view(),
            "watch_summary" => {
                let [connections, paths, watches] = self.watch_summary();
                json!({ "num_connections": connections, "num_paths": paths, "num_total_watches": watches })
            }
            "watches" => {
                let by_session = self.watches().into_iter().map(|(path, id)| (id, path));
                json!({ "session_id_to_watched_paths": grouped(by_session) })
            }
            "watches_by_path" => json!({ "path_to_session_ids": grouped(self.watches()) }),
            "zabstate" if mode != Mode::Standalone => self.zab_state(),
            _ => return Ok(Reply::Done(self.process.answer_command(command))),
        };
        Ok(Reply::Done(success(name, fields)))
    }

    fn port(&self) -> Option<u16> {
        self.process.port.or(self.process.secure_port)
    }

    fn settings(&self) -> Value {
        let all = object(self.configuration());
        json!({
            "client_port": self.port(),
            "data_dir": all["dataDir"],
            "data_log_dir": all["dataLogDir"],
            "tick_time": all["tickTime"],
            "max_client_cnxns": all["maxClientCnxns"],
            "min_session_timeout": all["minSessionTimeout"],
            "max_session_timeout": all["maxSessionTimeout"],
            "server_id": all["serverId"],
            "client_port_listen_backlog": all["clientPortListenBacklog"],
        })
    }

    fn connections(&self, describe: fn(&Client) -> Value) -> Value {
        let clients = self.hub.lock().clients();
        let list = |is_encrypted| -> Value {
            clients.iter().filter(|it| it.is_encrypted == is_encrypted).map(describe).collect()
        };
        json!({ "connections": list(false), "secure_connections": list(true) })
    }

    fn sessions(&self) -> Result<Value, ReadError> {
        let expiries = self.expiries()?.into_iter();
        let expiries = expiries.map(|(tick, ids)| (milliseconds(tick).to_string(), ids.into()));
        Ok(json!({
            "expiry_time_to_session_ids": expiries.collect::<Map<_, _>>(),
            "session_id_to_ephemeral_paths": self.ephemerals()?,
        }))
    }

    fn server_stats(&self) -> Result<Value, ReadError> {
        let Counters { traffic, clients, outstanding, totals } = self.counters()?;
        let mut stats = json!({
            "version": VERSION,
            "read_only": false,
            "server_stats": {
                "packets_sent": traffic.sent,
                "packets_received": traffic.received,
                "fsync_threshold_exceed_count": 0,
                "client_response_stats": buffer_sizes(traffic.response_bytes),
                "data_dir_size": self.host.data_bytes,
                "log_dir_size": self.host.data_bytes,
                "provider_null": false,
                "last_processed_zxid": self.reader.revision().0,
                "outstanding_requests": outstanding,
                "server_state": self.host.mode().name(),
                "avg_latency": traffic.latency_ms.average(),
                "max_latency": traffic.latency_ms.max.unwrap_or(0),
                "min_latency": traffic.latency_ms.min.unwrap_or(0),
                "num_alive_client_connections": clients.len(),
                "uptime": whole_ms(self.host.uptime),
                "auth_failed_count": traffic.failed_logins,
                "non_mtlsremote_conn_count": 0,
                "non_mtlslocal_conn_count": 0,
            },
            "client_response": buffer_sizes(traffic.response_bytes),
            "node_count": totals.znodes,
        });
        if self.host.mode() == Mode::Leader {
            stats["proposal_stats"] = buffer_sizes(Summary::default());
        }
        Ok(stats)
    }

    fn leader(&self) -> Value {
        let leader = self.host.leader;
        json!({
            "is_leader": leader == Some(self.host.own),
            "leader_id": leader.map_or(json!(-1), |at| json!(at + 1)),
            "leader_ip": leader.map_or("", |at| &self.host.members[at].host),
        })
    }

    fn observers(&self) -> Value {
        let observers = self.host.connected(false);
        let observers: Vec<_> =
            observers.map(|it| json!({ "remote_socket_address": it.address() })).collect();
        json!({ "synced_observers": observers.len(), "observers": observers })
    }

    /// Where clients reach this node. Members do not know each other's ports for ZooKeeper's clients.
    fn client_address(&self) -> Option<String> {
        Some(format!("{}:{}", self.host.members[self.host.own].host, self.port()?))
    }

    fn voting_view(&self) -> Value {
        let is_ensemble = self.host.mode() != Mode::Standalone;
        let voters = self.host.members.iter().enumerate().filter(|(_, it)| is_ensemble && it.votes);
        let view = voters.map(|(at, member)| {
            let server = json!({
                "server_addresses": [member.address()],
                "election_addresses": [member.address()],
                "client_address": self.client_address().filter(|_| at == self.host.own),
                "learner_type": member.role(),
            });
            ((at + 1).to_string(), server)
        });
        json!({ "current_config": view.collect::<Map<_, _>>() })
    }

    fn zab_state(&self) -> Value {
        let (own, zxid) = (&self.host.members[self.host.own], self.reader.revision().0);
        json!({
            "myid": self.host.server_id(),
            "is_leader": self.host.mode() == Mode::Leader,
            "quorum_address": addresses(own),
            "election_address": addresses(own),
            "client_address": self.client_address(),
            "voting": own.votes,
            "last_zxid": format!("{zxid:#x}"),
            "zab_epoch": self.host.term,
            "zab_counter": zxid & i64::from(u32::MAX),
            "zabstate": if self.host.leader.is_some() { "broadcast" } else { "election" },
        })
    }
}

/// The one address of a member, in all the ways in which ZooKeeper lists several.
fn addresses(member: &Member) -> Value {
    let address = member.address();
    json!({
        "empty": false,
        "all_addresses": [address],
        "wildcard_addresses": [format!("0.0.0.0:{}", member.port)],
        "all_ports": [member.port],
        "all_host_strings": [member.host],
        "reachable_address": address,
        "all_reachable_addresses": [address],
        "all_reachable_addresses_or_all": [address],
        "reachable_or_one": address,
        "one": address,
    })
}

fn brief(client: &Client) -> Value {
    json!({
        "remote_socket_address": client.peer.to_string(),
        "interest_ops": 1,
        "outstanding_requests": client.outstanding,
        "packets_received": client.traffic.received,
        "packets_sent": client.traffic.sent,
    })
}

fn detailed(client: &Client) -> Value {
    let Traffic { last, last_xid, latency_ms, .. } = client.traffic;
    let session = client.session;
    let details = json!({
        "session_id": session.map_or(0, |it| it.id.0),
        "last_operation": last_operation(&client.traffic),
        "established": session.map_or(0, |it| it.established_ms),
        "session_timeout": session.map_or(0, |it| whole_ms(it.pulse.timeout())),
        "last_cxid": last_xid.unwrap_or(-1),
        "last_zxid": last.map_or(-1, |last| last.zxid),
        "last_response_time": last.map_or(0, |last| milliseconds(last.answered)),
        "last_latency": latency_ms.last.unwrap_or(0),
        "min_latency": latency_ms.min.unwrap_or(0),
        "avg_latency": latency_ms.whole_average(),
        "max_latency": latency_ms.max.unwrap_or(0),
    });
    merged(brief(client), details)
}

fn object(lines: Lines) -> Value {
    lines.into_iter().collect()
}

/// The fields of two objects.
fn merged(mut first: Value, second: Value) -> Value {
    if let (Value::Object(first), Value::Object(second)) = (&mut first, second) {
        first.extend(second);
    }
    first
}

fn success(name: &str, fields: Value) -> String {
    json::text(&merged(fields, json!({ "command": name, "error": null })))
}

fn failure(name: &str, error: &str) -> String {
    json::text(&json!({ "command": name, "error": error }))
}
