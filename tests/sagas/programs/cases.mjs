// Sends the requests of dtm's JavaScript client, which npm does not have. `test_clients.py` describes input and output.

const [base, service] = process.argv.slice(2);

async function call(url, body) {
  const options = body && { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(url, options);
  const text = await response.text();
  if (response.status !== 200 || text.includes("FAILURE")) throw new Error(text);
  return JSON.parse(text);
}

const dtm = (operation, body) => call(`${base}/${operation}`, body);
const payloads = (steps) => steps.map((_, at) => JSON.stringify({ step: at }));

function saga(gid, ...actions) {
  const steps = actions.map((it) => ({ action: `${service}/${it}`, compensate: `${service}/ok` }));
  return dtm("submit", { gid, trans_type: "saga", steps, payloads: payloads(steps) });
}

async function twoPhase(gid, type, register, ...tries) {
  const transaction = { gid, trans_type: type };
  await dtm("prepare", transaction);
  try {
    for (const [at, path] of tries.entries()) {
      const branch = { ...transaction, branch_id: `0${at + 1}` };
      const urls = type === "xa" ? { url: `${service}/ok` } : { confirm: `${service}/ok`, cancel: `${service}/ok`, data: "{}" };
      await dtm(register, { ...branch, status: "prepared", ...urls });
      await call(`${service}/${path}?${new URLSearchParams({ ...branch, branch_type: "try" })}`, {});
    }
  } catch (error) {
    await dtm("abort", transaction);
    throw error;
  }
  await dtm("submit", transaction);
}

async function message(gid, decision) {
  const steps = [{ action: `${service}/ok` }, { action: `${service}/ok` }];
  const transaction = { gid, trans_type: "msg", steps, payloads: payloads(steps), query_prepared: `${service}/ok` };
  await dtm("prepare", transaction);
  await dtm(decision, transaction);
}

const cases = {
  saga: (gid) => saga(gid, "ok", "ok"),
  "saga-refused": (gid) => saga(gid, "ok", "refuse-in-body", "ok"),
  tcc: (gid) => twoPhase(gid, "tcc", "registerTccBranch", "ok", "ok"),
  "tcc-refused": (gid) => twoPhase(gid, "tcc", "registerBranch", "ok", "refuse"),
  xa: (gid) => twoPhase(gid, "xa", "registerXaBranch", "ok", "ok"),
  "xa-refused": (gid) => twoPhase(gid, "xa", "registerXaBranch", "ok", "refuse"),
  msg: (gid) => message(gid, "submit"),
  "msg-aborted": (gid) => message(gid, "abort"),
};
for (const [name, run] of Object.entries(cases)) {
  const { gid } = await dtm("newGid");
  console.log(name, gid, await run(gid).then(() => "ok", () => "error"));
}
