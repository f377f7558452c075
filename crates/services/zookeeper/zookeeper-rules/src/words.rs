//! The four-letter words with which monitors ask, and the texts that they expect.

use crate::hub::{Client, SharedHub};
use crate::monitor::{
    Counters, Mode, NEEDS_LOGIN, NOT_SERVING, Process, Reply, Server, VERSION, grouped,
    last_operation, next_tick, text_of, whole_ms,
};
use crate::traffic::{Traffic, milliseconds};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;
use synod_consensus::Instant;
use synod_mvcc::ReadError;

/// ZooKeeper's usual `initLimit` and `syncLimit`. Monitors expect the lines; they mean nothing here.
const LIMITS_OF_ENSEMBLE: &str = "initLimit=10\nsyncLimit=5\nelectionAlg=3\n";

/// A four-letter word.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "ZooKeeper's administrator's guide describes them")]
pub enum Word {
    Conf,
    Cons,
    Crst,
    Dirs,
    Dump,
    Envi,
    Gtmk,
    Hash,
    Isro,
    Mntr,
    Ruok,
    Srst,
    Srvr,
    Stat,
    /// With the mask, which follows the letters in eight bytes.
    Stmk(i64),
    Wchc,
    Wchp,
    Wchs,
}

impl Word {
    /// The word that these letters spell, if any.
    #[must_use]
    pub fn of(letters: [u8; 4]) -> Option<Self> {
        Some(match &letters {
            b"conf" => Self::Conf,
            b"cons" => Self::Cons,
            b"crst" => Self::Crst,
            b"dirs" => Self::Dirs,
            b"dump" => Self::Dump,
            b"envi" => Self::Envi,
            b"gtmk" => Self::Gtmk,
            b"hash" => Self::Hash,
            b"isro" => Self::Isro,
            b"mntr" => Self::Mntr,
            b"ruok" => Self::Ruok,
            b"srst" => Self::Srst,
            b"srvr" => Self::Srvr,
            b"stat" => Self::Stat,
            b"stmk" => Self::Stmk(0),
            b"wchc" => Self::Wchc,
            b"wchp" => Self::Wchp,
            b"wchs" => Self::Wchs,
            _ => return None,
        })
    }
}

impl Process {
    /// The response of a node that does not serve: it is starting, or has no leader.
    #[must_use]
    pub fn answer(&self, word: Word) -> String {
        match word {
            Word::Ruok => "imok".into(),
            Word::Isro => "null".into(),
            Word::Envi => format!("Environment:\n{}", text_of(&self.environment(), "", '=')),
            Word::Gtmk => self.trace_mask.get().to_string(),
            Word::Stmk(mask) => self.trace_mask.set(mask).to_string(),
            Word::Hash => NOT_SERVING.into(),
            _ => format!("{NOT_SERVING}\n"),
        }
    }
}

impl<S: SharedHub> Server<'_, S> {
    /// The response to a word. `asker` is the monitor, whose connection is listed and counted like a client's.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn answer(&self, word: Word, asker: SocketAddr) -> Result<Reply<String>, ReadError> {
        self.hub.lock().traffic().received += 1;
        let needs_login =
            matches!(word, Word::Dump | Word::Wchc | Word::Wchp | Word::Crst | Word::Srst);
        let reply = if needs_login && !self.host.is_open {
            Reply::Refused(format!("{NEEDS_LOGIN}\n"))
        } else {
            Reply::Done(self.text(word, asker)?)
        };
        self.hub.lock().traffic().sent += 1;
        Ok(reply)
    }

    fn text(&self, word: Word, asker: SocketAddr) -> Result<String, ReadError> {
        Ok(match word {
            Word::Ruok | Word::Envi | Word::Gtmk | Word::Stmk(_) => self.process.answer(word),
            Word::Isro => "rw".into(),
            Word::Srvr => format!("Zookeeper version: {VERSION}\n{}", self.summary()?),
            Word::Stat => {
                let (clients, summary) = (self.clients(asker, |_| String::new()), self.summary()?);
                format!("Zookeeper version: {VERSION}\nClients:\n{clients}{summary}")
            }
            Word::Mntr => text_of(&self.monitored(1)?, "zk_", '\t'),
            Word::Conf => text_of(&self.configuration(), "", '=') + &self.ensemble(),
            Word::Cons => self.clients(asker, details),
            Word::Dump => self.dump(asker)?,
            Word::Wchs => {
                let [connections, paths, watches] = self.watch_summary();
                format!(
                    "{connections} connections watching {paths} paths\nTotal watches:{watches}\n"
                )
            }
            Word::Wchc => listed(self.watches().into_iter().map(|(path, id)| (hex(id), path))),
            Word::Wchp => listed(self.watches().into_iter().map(|(path, id)| (path, hex(id)))),
            Word::Dirs => format!("datadir_size: {0}\nlogdir_size: {0}\n", self.host.data_bytes),
            // The digests of the last transactions, of which there are none.
            Word::Hash => String::new(),
            Word::Crst => {
                self.hub.lock().reset_traffic_of_clients();
                "Connection stats reset.\n".into()
            }
            Word::Srst => {
                *self.hub.lock().traffic() = Traffic::default();
                "Server stats reset.\n".into()
            }
        })
    }

    fn summary(&self) -> Result<String, ReadError> {
        let Counters { traffic, clients, outstanding, totals } = self.counters()?;
        let (latency, mode) = (traffic.latency_ms, self.host.mode());
        let proposals =
            if mode == Mode::Leader { "Proposal sizes last/min/max: -1/-1/-1\n" } else { "" };
        Ok(format!(
            "Latency min/avg/max: {}/{:?}/{}\nReceived: {}\nSent: {}\nConnections: {}\n\
             Outstanding: {outstanding}\nZxid: {:#x}\nMode: {}\nNode count: {}\n{proposals}",
            latency.min.unwrap_or(0),
            latency.average(),
            latency.max.unwrap_or(0),
            traffic.received,
            traffic.sent,
            clients.len() + 1,
            self.reader.revision().0,
            mode.name(),
            totals.znodes,
        ))
    }

    /// What `conf` adds for a member of an ensemble. One port serves for replication and for elections.
    fn ensemble(&self) -> String {
        if self.host.mode() == Mode::Standalone {
            return String::new();
        }
        let own = &self.host.members[self.host.own];
        let mut text = format!(
            "{LIMITS_OF_ENSEMBLE}electionPort={0}\nquorumPort={0}\npeerType={1}\nmembership: \n",
            own.port,
            u8::from(!own.votes)
        );
        for (member, id) in self.host.members.iter().zip(1..) {
            let _ = writeln!(
                text,
                "server.{id}={}:{}:{}",
                member.address(),
                member.port,
                member.role()
            );
        }
        text + "version=0"
    }

    fn clients(&self, asker: SocketAddr, details: fn(&Client) -> String) -> String {
        let mut text = String::new();
        let clients = self.hub.lock().clients();
        for client in &clients {
            let Client { peer, outstanding, traffic: Traffic { received, sent, .. }, .. } = client;
            let details = details(client);
            let _ = writeln!(
                text,
                " /{peer}[1](queued={outstanding},recved={received},sent={sent}{details})"
            );
        }
        format!("{text} /{asker}[0](queued=0,recved=1,sent=0)\n\n")
    }

    fn dump(&self, asker: SocketAddr) -> Result<String, ReadError> {
        let mut sessions = BTreeMap::new();
        for (tick, ids) in self.expiries()? {
            sessions.insert(tick, ids.into_iter().map(hex).collect());
        }
        let mut text = format!("SessionTracker dump:\nSession {}", self.expiry_sets(&sessions));
        let ephemerals = self.ephemerals()?;
        let count = ephemerals.len();
        let _ = writeln!(text, "ephemeral nodes dump:\nSessions with Ephemerals ({count}):");
        for (session, paths) in ephemerals {
            let _ = writeln!(text, "{session:#x}:");
            text.extend(paths.iter().map(|path| format!("\t{path}\n")));
        }
        let clients = self.hub.lock().clients();
        let peers = clients.iter().map(|client| (client.peer, client.session));
        let connections = grouped(peers.chain([(asker, None)]).map(|(peer, session)| {
            let (id, deadline) =
                session.map_or((0, self.host.moment.now), |it| (it.id.0, it.pulse.deadline()));
            (next_tick(deadline), format!("ip: /{peer} sessionId: {id:#x}"))
        }));
        Ok(format!("{text}Connections dump:\nConnections {}", self.expiry_sets(&connections)))
    }

    fn expiry_sets(&self, sets: &BTreeMap<Instant, Vec<String>>) -> String {
        let count: usize = sets.values().map(Vec::len).sum();
        let mut text = format!("Sets ({})/({count}):\n", sets.len());
        for (tick, lines) in sets {
            let date = date(self.host.moment.unix_ms, tick.since(self.host.moment.now));
            let _ = writeln!(text, "{} expire at {date}:", lines.len());
            text.extend(lines.iter().map(|line| format!("\t{line}\n")));
        }
        text
    }
}

/// What `cons` adds for a connection with a session.
fn details(client: &Client) -> String {
    let Some(session) = client.session else { return String::new() };
    let Traffic { last, last_xid, latency_ms, .. } = client.traffic;
    format!(
        ",sid={:#x},lop={},est={},to={}{},lzxid={:#x},lresp={},llat={},minlat={},avglat={},maxlat={}",
        session.id.0,
        last_operation(&client.traffic),
        session.established_ms,
        whole_ms(session.pulse.timeout()),
        last_xid.map(|xid| format!(",lcxid={xid:#x}")).unwrap_or_default(),
        last.map_or(-1, |last| last.zxid),
        last.map_or(0, |last| milliseconds(last.answered)),
        latency_ms.last.unwrap_or(0),
        latency_ms.min.unwrap_or(0),
        latency_ms.whole_average(),
        latency_ms.max.unwrap_or(0),
    )
}

/// A time after another one, as Java prints dates.
fn date(unix_ms: i64, later: Duration) -> String {
    let time = jiff::Timestamp::from_millisecond(unix_ms).and_then(|now| now.checked_add(later));
    time.unwrap_or_default().strftime("%a %b %d %H:%M:%S UTC %Y").to_string()
}

fn hex(session: i64) -> String {
    format!("{session:#x}")
}

/// Each key in a line, and its values indented below it.
fn listed(pairs: impl Iterator<Item = (String, String)>) -> String {
    let mut text = String::new();
    for (key, values) in grouped(pairs) {
        let _ = writeln!(text, "{key}");
        text.extend(values.iter().map(|value| format!("\t{value}\n")));
    }
    text + "\n"
}
