// The task of docs/user/rest-api.md, with a client that is generated from the OpenAPI description.
import { setTimeout } from "node:timers/promises";
import createClient from "openapi-fetch";
import type { components, paths } from "./schema.mjs";

const api = createClient<paths>({ baseUrl: process.env.MUSTER_URL, headers: { Authorization: `Bearer ${process.env.SLURM_JWT}` } });

function must<T>({ data, error }: { data?: T; error?: components["schemas"]["Error"] }): T {
  if (data === undefined) throw new Error(error?.detail);
  return data;
}

const body = { script: "#!/bin/sh\necho loading\nexit 3", time_limit_seconds: 600, working_directory: process.cwd() };
const { id } = must(await api.POST("/api/v1/jobs", { body, params: { header: { "Idempotency-Key": crypto.randomUUID() } } }));
const params = { path: { id } };
while (!must(await api.GET("/api/v1/jobs/{id}", { params })).finished) await setTimeout(200);
process.stdout.write(must(await api.GET("/api/v1/jobs/{id}/output", { params })).text);
const why = must(await api.GET("/api/v1/jobs/{id}/why", { params }));
console.log(why.state, why.sentence);
