// Calls an S3 library for `clients.py`: reads a call per line of JSON, and prints its result or error.
//
//     node libraries.mjs aws|minio
//
// The `AWS_` variables configure it.

import assert from "node:assert/strict";
import { createReadStream, createWriteStream, statSync } from "node:fs";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream/promises";

const url = new URL(process.env.AWS_ENDPOINT_URL);
// Larger files are uploaded in parts.
const SINGLE_PUT_BYTES_MAX = 8 << 20;

async function aws() {
  const { S3, GetObjectCommand, PutObjectCommand, paginateListObjectsV2 } = await import("@aws-sdk/client-s3");
  const { Upload } = await import("@aws-sdk/lib-storage");
  const { getSignedUrl } = await import("@aws-sdk/s3-request-presigner");
  const client = new S3({ endpoint: url.origin, forcePathStyle: true });
  return {
    create_bucket: (Bucket) => client.createBucket({ Bucket }).then(() => null),
    async put(Bucket, Key, path) {
      // The SDK frames a stream as `aws-chunked`, with its checksum in a trailer.
      const params = { Bucket, Key, Body: createReadStream(path) };
      const isLarge = statSync(path).size > SINGLE_PUT_BYTES_MAX;
      await (isLarge ? new Upload({ client, params }).done() : client.putObject(params));
    },
    get: async (Bucket, Key, path) => pipeline((await client.getObject({ Bucket, Key })).Body, createWriteStream(path)),
    delete: (Bucket, Key) => client.deleteObject({ Bucket, Key }).then(() => null),
    async delete_all(Bucket, keys) {
      const { Deleted } = await client.deleteObjects({ Bucket, Delete: { Objects: keys.map((Key) => ({ Key })) } });
      assert.deepEqual(Deleted.map((it) => it.Key).sort(), keys.sort());
    },
    async names(Bucket) {
      const names = [];
      for await (const page of paginateListObjectsV2({ client, pageSize: 5 }, { Bucket })) {
        names.push(...(page.Contents ?? []).map((it) => it.Key));
      }
      return names;
    },
    presign(method, Bucket, Key, expiresIn, parameters) {
      const Command = { GET: GetObjectCommand, PUT: PutObjectCommand }[method];
      return getSignedUrl(client, new Command({ Bucket, Key, ...parameters }), { expiresIn });
    },
    async use_more(Bucket, large) {
      const [Key, Body] = ["more", "0123456789".repeat(1000)];
      for (const ChecksumAlgorithm of ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"]) {
        await client.putObject({ Bucket, Key, Body, ChecksumAlgorithm });
        const got = await client.getObject({ Bucket, Key, ChecksumMode: "ENABLED" });
        assert.equal(await got.Body.transformToString(), Body);
        assert.ok(got[`Checksum${ChecksumAlgorithm}`], `${ChecksumAlgorithm} is not returned`);
      }
      await assert.rejects(client.putObject({ Bucket, Key, Body, IfNoneMatch: "*" }), { name: "PreconditionFailed" });
      await client.copyObject({ Bucket, Key, CopySource: `${Bucket}/${large}` });
      await client.copyObject({ Bucket, Key: large, CopySource: `${Bucket}/${Key}` });
      await client.deleteObject({ Bucket, Key });
    },
  };
}

async function minio() {
  const { Client } = await import("minio");
  const client = new Client({
    endPoint: url.hostname,
    port: Number(url.port),
    useSSL: url.protocol === "https:",
    accessKey: process.env.AWS_ACCESS_KEY_ID,
    secretKey: process.env.AWS_SECRET_ACCESS_KEY,
    partSize: SINGLE_PUT_BYTES_MAX,
  });
  return {
    create_bucket: (bucket) => client.makeBucket(bucket),
    put: (bucket, key, path) => client.fPutObject(bucket, key, path),
    get: async (bucket, key, path) => pipeline(await client.getObject(bucket, key), createWriteStream(path)),
    delete: (bucket, key) => client.removeObject(bucket, key),
    delete_all: (bucket, keys) => client.removeObjects(bucket, keys),
    names: async (bucket) => (await client.listObjectsV2(bucket, "", true).toArray()).map((it) => it.name),
    async use_more(bucket, large) {
      assert.ok((await client.listBuckets()).some((it) => it.name === bucket));
      await client.copyObject(bucket, "more", `/${bucket}/${large}`);
      await client.copyObject(bucket, large, `/${bucket}/more`);
      await client.removeObject(bucket, "more");
    },
  };
}

const library = { has_empty_segments: () => true, ...(await { aws, minio }[process.argv[2]]()) };
for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line);
  try {
    console.log(JSON.stringify({ result: await library[name](...args) }));
  } catch (error) {
    console.log(JSON.stringify({ error: `${error.name}: ${error.stack}` }));
  }
}
