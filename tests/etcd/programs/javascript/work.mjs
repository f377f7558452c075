// Works on a cluster through `etcd3`, as test_libraries.py tells, until standard input ends.
import assert from 'node:assert/strict';
import { Etcd3 } from 'etcd3';

const name = process.env.WORK_NAME;
const client = new Etcd3({ hosts: process.env.WORK_ENDPOINTS.split(',').map((it) => `http://${it}`) });
const LEASE_SECONDS = 5;

let asked_to_end = false;
process.stdin.on('end', () => { asked_to_end = true; }).resume();
// The library reports a lost connection on whatever object was using it; each use handles its own.
process.on('unhandledRejection', (reason) => say({ note: `unhandled: ${reason}` }));

const say = (line) => console.log(JSON.stringify(line));
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

let retries = 0;
/** Tries until it succeeds: what is tried must be harmless when done twice. */
async function until_done(what) {
  for (;;) {
    try { return await what(); } catch (error) {
      retries += 1;
      if (retries > 5000) throw error;
      await pause(20);
    }
  }
}

// --- watch ---
const told = new Map(); // key to the revision of its put
let last_revision = 0n;
async function watch_puts() {
  const watcher = await until_done(() =>
    client.watch().prefix(`${name}/put/`).startRevision('1').create());
  watcher.on('put', (kv) => {
    const [key, revision] = [kv.key.toString(), BigInt(kv.mod_revision)];
    assert(revision > last_revision, `${key} at ${revision} was told behind ${last_revision}`);
    assert(kv.version !== '1' || !told.has(key), `${key} was told twice`);
    last_revision = revision;
    told.set(key, revision);
  });
  watcher.on('error', (error) => say({ note: `watch: ${error.message}` }));
  return watcher;
}

// --- the parts of a round ---
let puts = 0;
async function put_some() {
  for (let i = 0; i < 20; i += 1) {
    const key = `${name}/put/${puts}`;
    await until_done(() => client.put(key).value(String(puts)));
    puts += 1;
  }
}

let increments = 0;
/** The value says who wrote it last, so that an outcome that is not known is learnt by a look. */
async function increment() {
  const key = `${name}/counter`;
  const mark = `${process.pid}-${increments}`;
  for (;;) {
    const before = (await until_done(() => client.get(key).exec())).kvs[0];
    const [count, who] = before ? before.value.toString().split(' ') : ['0', ''];
    if (who === mark) break;
    const revision = before ? before.mod_revision : 0;
    const next = `${Number(count) + 1} ${mark}`;
    try {
      const done = await client.if(key, 'Mod', '==', revision).then(client.put(key).value(next)).commit();
      if (done.succeeded) break;
    } catch { await pause(20); }
  }
  increments += 1;
}

let locked_increments = 0;
async function increment_under_lock() {
  const key = `${name}/locked`;
  let lock;
  for (;;) {
    lock = client.lock(`${name}/lock`).ttl(LEASE_SECONDS);
    try { await lock.acquire(); break; } catch {
      // Somebody has it, or the outcome is not known: then the lease that it would be on must go.
      try { await lock.release(); } catch { /* it ends by itself */ }
      await pause(5);
    }
  }
  const count = Number((await until_done(() => client.get(key).string())) ?? '0');
  await until_done(() => client.put(key).value(String(count + 1)));
  locked_increments += 1;
  await until_done(() => lock.release());
}

let leaders = 0;
let terms = 0;
async function lead_once(candidate) {
  const election = client.election(`${name}/election`, LEASE_SECONDS);
  for (;;) {
    const campaign = election.campaign(`${candidate}`);
    campaign.on('error', () => {});
    try {
      await campaign.wait();
      leaders += 1;
      assert.equal(leaders, 1, 'two lead');
      await campaign.proclaim(`${candidate} leads`);
      const value = await until_done(() => election.leader());
      assert.equal(value, `${candidate} leads`);
      leaders -= 1;
      terms += 1;
      await until_done(() => campaign.resign());
      return;
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error;
      leaders = 0;
      await campaign.resign().catch(() => {});
      await pause(20);
    }
  }
}

/** A lease whose grant has failed fails for ever, so each attempt takes a new one. */
function granted_lease(seconds, on_loss) {
  return until_done(async () => {
    const lease = client.lease(seconds);
    await lease.grant();
    return lease.on('lost', on_loss);
  });
}

async function lease_ends_with_its_key() {
  const key = `${name}/brief`;
  const lease = await granted_lease(60, () => {});
  await until_done(() => lease.put(key).value('here'));
  await until_done(() => lease.revoke());
  assert.equal(await until_done(() => client.get(key).string()), null, 'a key outlived its lease');
}

// --- all of it ---
const watcher = await watch_puts();
let lost = false;
const session = await granted_lease(LEASE_SECONDS, () => { lost = true; });
await until_done(() => session.put(`${name}/session`).value('alive'));

for (let round = 0; !asked_to_end; round += 1) {
  const lead_in_turn = () => lead_once('a').then(() => lead_once('b'));
  const parts = [put_some, increment, lease_ends_with_its_key, increment_under_lock, increment_under_lock, lead_in_turn];
  await Promise.all(parts.map(async (part) => {
    const slow = setTimeout(() => say({ note: `${part.name} takes long` }), 4000 * LEASE_SECONDS);
    await part();
    clearTimeout(slow);
  }));
  say({ round });
}

assert(!lost, 'the session was lost');
assert.equal(await until_done(() => client.get(`${name}/session`).string()), 'alive');
const locked = Number(await until_done(() => client.get(`${name}/locked`).string()));
assert.equal(locked, locked_increments, 'updates were lost under the lock');
const counted = (await until_done(() => client.get(`${name}/counter`).string())).split(' ')[0];
assert.equal(Number(counted), increments, 'increments were lost or done twice');
say({ note: `${told.size} of ${puts} puts are told so far` });
while (told.size < puts) await pause(20);
for (let i = 0; i < puts; i += 1) assert(told.has(`${name}/put/${i}`), `put ${i} was never told`);
say({ done: true, puts, increments, locked_increments, terms, told: told.size, retries });
await watcher.cancel().catch(() => {});
process.exit(0);
