//! DynamoDB's transactions, from the HTTP request to the commit.

use futures::future::join_all;
use http::{Request, StatusCode};
use serde_json::{Value, json};
use std::time::Duration;
use synod_access::{Backend, Failure, Refused};
use synod_node::HostFault;
use synod_sim_nodes::scripted::{Cluster, Nodes};
use synod_table_rules::limits::TABLES_TOGETHER_MAX;
use synod_table_server::Tables;
use tokio::time::{sleep, timeout};

/// Two tables in different groups. Each has one account, with a balance.
const CHECKING: &str = "checking";
const SAVINGS: &str = "savings";

const MILLISECOND: Duration = Duration::from_millis(1);
const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// The body of a response: `Ok` for status 200.
type Response = Result<Value, Value>;

struct Fixture {
    cluster: Cluster,
}

impl Fixture {
    /// Checking has a balance of 100, and savings one of 0.
    async fn start(cluster: Cluster) -> Self {
        let fixture = Self { cluster };
        fixture.create_account(CHECKING, 100).await;
        // Small tables share a group, up to a number.
        for number in 1..TABLES_TOGETHER_MAX {
            fixture.create_account(&format!("other-{number}"), 0).await;
        }
        fixture.create_account(SAVINGS, 0).await;
        // All replicas learn that the tables were created.
        sleep(100 * MILLISECOND).await;
        let tables: &Tables = fixture.cluster.client().service();
        let groups_of = |table| tables.as_node().entry(table).unwrap().table.groups();
        assert_ne!(groups_of(CHECKING), groups_of(SAVINGS), "a transfer commits in two phases");
        fixture
    }

    async fn call(&self, member: usize, operation: &str, body: &Value) -> Response {
        let request = Request::post("/")
            .header("x-amz-target", format!("DynamoDB_20120810.{operation}"))
            .body(body.to_string().into())
            .unwrap();
        let response = self.cluster.members()[member].http("dynamodb", request).await;
        let body = serde_json::from_slice(response.body()).unwrap();
        if response.status() == StatusCode::OK { Ok(body) } else { Err(body) }
    }

    async fn transact(&self, member: usize, body: &Value) -> Response {
        self.call(member, "TransactWriteItems", body).await
    }

    async fn create_account(&self, table: &str, balance: u64) {
        let definition = json!({
            "TableName": table,
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
            "BillingMode": "PAY_PER_REQUEST",
        });
        self.call(2, "CreateTable", &definition).await.unwrap();
        let put = json!({ "TableName": table, "Item": account(balance) });
        self.call(2, "PutItem", &put).await.unwrap();
    }

    /// The balances of checking and of savings, as of one moment.
    async fn balances(&self) -> [u64; 2] {
        let get = |table| json!({ "Get": { "TableName": table, "Key": key() } });
        let request = json!({ "TransactItems": [get(CHECKING), get(SAVINGS)] });
        let response = self.call(2, "TransactGetItems", &request).await.unwrap();
        [0, 1].map(|position| {
            let balance = &response["Responses"][position]["Item"]["balance"]["N"];
            balance.as_str().unwrap().parse().unwrap()
        })
    }
}

fn key() -> Value {
    json!({ "id": { "S": "alice" } })
}

fn account(balance: u64) -> Value {
    json!({ "id": { "S": "alice" }, "balance": { "N": balance.to_string() } })
}

/// A transaction that moves an amount from checking to savings, if checking has that much.
fn transfer(amount: u64) -> Value {
    let values = json!({ ":amount": { "N": amount.to_string() } });
    let deposit = json!({
        "TableName": SAVINGS,
        "Key": key(),
        "UpdateExpression": "SET balance = balance + :amount",
        "ExpressionAttributeValues": values,
    });
    let withdrawal = json!({
        "TableName": CHECKING,
        "Key": key(),
        "UpdateExpression": "SET balance = balance - :amount",
        "ConditionExpression": "balance >= :amount",
        "ExpressionAttributeValues": values,
        "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
    });
    json!({ "TransactItems": [{ "Update": deposit }, { "Update": withdrawal }] })
}

fn with_token(mut transaction: Value, token: &str) -> Value {
    transaction["ClientRequestToken"] = token.into();
    transaction
}

fn code_of(error: &Value) -> &str {
    error["__type"].as_str().unwrap().rsplit('#').next().unwrap()
}

#[test]
fn a_failed_condition_cancels_the_writes_to_both_tables_after_a_change_of_leader() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.cluster.elect_everywhere(0).await;
        fixture.transact(2, &transfer(70)).await.unwrap();

        fixture.cluster.elect_everywhere(1).await;
        let error = fixture.transact(2, &transfer(70)).await.unwrap_err();
        assert_eq!(code_of(&error), "TransactionCanceledException");
        let failed = json!({
            "Code": "ConditionalCheckFailed",
            "Message": "The conditional request failed",
            "Item": account(30),
        });
        assert_eq!(error["CancellationReasons"], json!([{ "Code": "None" }, failed]));
        assert_eq!(fixture.balances().await, [30, 70]);
    });
}

#[test]
fn concurrent_transfers_never_overdraw_while_the_leaders_change() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        let transfer = transfer(30);
        let transfers = [0, 1, 2, 0, 1, 2].map(|member| fixture.transact(member, &transfer));
        let elections = async {
            for member in [1, 2, 0, 1, 2] {
                sleep(2 * MILLISECOND).await;
                fixture.cluster.elect_everywhere(member).await;
            }
        };
        let (responses, ()) = tokio::join!(join_all(transfers), elections);
        assert_eq!(responses.iter().filter(|response| response.is_ok()).count(), 3);
        assert_eq!(fixture.balances().await, [10, 90]);
    });
}

/// 1. Member 0 leads all groups, and pauses. It evaluates a transfer on its old state.
/// 2. The successor commits another transfer, after which checking has too little.
/// 3. The commit of member 0 arrives.
#[test]
fn a_stalled_former_leader_commits_no_transfer_by_an_old_balance() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.cluster.elect_everywhere(0).await;
        fixture.cluster.stall().await;
        let transfer = transfer(70);
        let successor = async {
            sleep(10 * MILLISECOND).await;
            fixture.transact(2, &transfer).await.unwrap();
            sleep(10 * MILLISECOND).await;
            fixture.cluster.resume().await;
        };
        let (late, ()) = tokio::join!(fixture.transact(0, &transfer), successor);
        assert_eq!(code_of(&late.unwrap_err()), "TransactionCanceledException");
        assert_eq!(fixture.balances().await, [30, 70]);
    });
}

#[test]
fn a_token_commits_once_across_a_change_of_leader_and_is_free_after_a_year() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.cluster.elect_everywhere(0).await;
        let first = with_token(transfer(10), "token");
        fixture.transact(0, &first).await.unwrap();

        fixture.cluster.elect_everywhere(1).await;
        fixture.transact(2, &first).await.unwrap();
        let other = with_token(transfer(20), "token");
        let error = fixture.transact(2, &other).await.unwrap_err();
        assert_eq!(code_of(&error), "IdempotentParameterMismatchException");
        assert_eq!(fixture.balances().await, [90, 10]);

        fixture.cluster.step_time(YEAR).await;
        fixture.transact(2, &other).await.unwrap();
        assert_eq!(fixture.balances().await, [70, 30]);
    });
}

#[test]
fn a_token_outlasts_a_jump_of_all_clocks() {
    Nodes::DEFAULT.run(async |cluster| {
        // Nodes that have just started let no token expire.
        cluster.step_time(Duration::from_hours(1)).await;
        let fixture = Fixture::start(cluster).await;
        let first = with_token(transfer(10), "token");
        fixture.transact(0, &first).await.unwrap();

        let clock = &fixture.cluster.client().handle().environment().clock;
        for jump in [Duration::from_mins(30), YEAR] {
            let before_ms = clock.now_ms();
            for member in fixture.cluster.members() {
                member.machine().set_wall_offset_ms(jump.as_millis() as i64);
            }
            // While the members notice the jump, and after their sweeps.
            for attempt in 0..30 {
                _ = fixture.transact(attempt % 3, &first).await;
                sleep(Duration::from_millis(500)).await;
            }
            assert!(
                clock.now_ms() - before_ms > jump.as_millis() as u64 / 2,
                "the time has jumped"
            );
        }
        fixture.transact(2, &first).await.unwrap();
        assert_eq!(fixture.balances().await, [90, 10]);
    });
}

#[test]
fn reads_that_wait_for_a_leader_leave_their_memory_to_others() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.cluster.elect_everywhere(0).await;
        let reads = [
            ("BatchGetItem", json!({ "RequestItems": { CHECKING: { "Keys": [key()] } } })),
            ("Scan", json!({ "TableName": CHECKING })),
            (
                "TransactGetItems",
                json!({ "TransactItems": [{ "Get": { "TableName": CHECKING, "Key": key() } }] }),
            ),
        ];
        let many = reads.iter().cycle().take(300);
        let reading = join_all(many.map(|(operation, body)| fixture.call(2, operation, body)));
        let tables: &Tables = fixture.cluster.client().service();
        let group = tables.as_node().entry(CHECKING).unwrap().table.shards[0].group;
        let inject = |fault: Option<HostFault>| {
            for member in fixture.cluster.members() {
                member.handle().host().inject(fault.clone());
            }
        };
        let observing = async {
            inject(Some(HostFault::FailIn(group, Failure::Refused(Refused::NoLeader))));
            sleep(500 * MILLISECOND).await;
            let other = json!({ "TableName": SAVINGS });
            timeout(500 * MILLISECOND, fixture.call(2, "Scan", &other)).await.unwrap().unwrap();
            inject(None);
        };
        let ((), responses) = tokio::join!(biased; observing, reading);
        for response in responses {
            assert!(response.unwrap().to_string().contains(r#""balance":{"N":"100"}"#));
        }
    });
}
