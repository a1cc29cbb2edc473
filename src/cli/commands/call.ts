/**
 * `rollcall call SERVICE /path` sends one HTTP request to an instance that is UP, and tries another
 * if the connection is refused. `rollcall url SERVICE` only prints the URL of an instance.
 */

import { randomInt } from 'node:crypto';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { ReadableStream } from 'node:stream/web';
import type { Client, Discovery, Instance, RunContext } from '../../client/index.js';
import { route } from '../../common/catalog/routing.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { isHealthy } from '../../common/model/instance.js';
import { fetchDirectly } from '../../common/security/direct-fetch.js';
import { getSystemContext } from '../../common/security/tls/client-trust.js';
import type { Command, Flags } from '../command-helpers.js';
import { describeCause, Failure, UsageError } from '../errors.js';
import { warnIfUnknownService } from '../hints/not-found.js';
import { STALE_NOTE } from '../instance-event-format.js';
import { parseHeader, parseName } from '../option-parsers.js';
import { note, printResult } from '../output.js';

const TIMEOUT_MS_DEFAULT = 10_000;

interface CallOptions {
  readonly path: string;
  readonly request?: string;
  readonly data?: string;
  readonly header?: Readonly<Record<string, string>>;
  readonly include?: true;
  readonly timeout: number;
}

export function addCall(program: Command): void {
  program
    .child('call', 'send one HTTP request to an instance of a service and print the response')
    .argument('<service>', 'name of the service', parseName)
    .argument('[path]', 'path and query', '/')
    .option('-X, --request <method>', 'HTTP method; default: GET, or POST with --data')
    .option('-d, --data <text>', 'body to send')
    .option('-H, --header <name: value>', 'header to send, repeatable', parseHeader)
    .option('-i, --include', 'print instance and status on stderr')
    .duration('--timeout <duration>', 'request timeout', TIMEOUT_MS_DEFAULT)
    .clientAction((client, service: string, path: string, options: Omit<CallOptions, 'path'>) =>
      runCall(client, service, { ...options, path }),
    )
    .examples([
      ['web /health', 'print the body; exit code 1 unless the status is 2xx'],
      ['-i web /health', 'also print the responding instance on stderr'],
      ["web /jobs -d '{\"n\":1}' -H 'content-type: application/json'", 'a POST'],
    ]);
}

/**
 * Subscribes to the service and waits for its instance list, which may be empty. Fails quickly if
 * the cluster is unreachable. If no instance is routable, confirms that with a quorum read; if the
 * service is unknown, suggests similar names.
 */
async function openServiceView(client: Client, service: string): Promise<Discovery> {
  await client.ready();
  const view = client.discover(service);
  await view.ready({ min: 0 });
  if (route(view.instances).endpoints.length === 0) await client.instances(service);
  if (view.instances.length === 0) await warnIfUnknownService(client, service);
  if (view.state === 'STALE') note(`${service}: ${STALE_NOTE}`);
  return view;
}

async function runCall(client: Client, service: string, options: CallOptions): Promise<void> {
  const view = await openServiceView(client, service);
  let lastInstance: Instance | undefined;
  const attempt = (instance: Instance, context: RunContext): Promise<Response> => {
    lastInstance = instance;
    return sendRequest(options, instance, context);
  };
  const { status } = await view.run(attempt, { timeoutMs: options.timeout }).catch((error) => {
    throw toCliError(error, service, lastInstance);
  });
  if (status < 200 || status > 299) throw new Failure(`${service} responded with status ${status}`);
}

/**
 * Converts a network error to a failure with a hint. Any other TypeError is treated as a usage
 * error, because it usually comes from an invalid argument.
 */
function toCliError(error: unknown, service: string, instance: Instance | undefined): unknown {
  if (isRollcallError(error) || instance === undefined || !(error instanceof Error)) return error;
  const cause = describeCause(error);
  if (cause === undefined) {
    return error instanceof TypeError
      ? new UsageError(error.message, 'see `rollcall call --help`')
      : error;
  }
  const message = `${service}/${instance.id} is unreachable at ${instance.url}: ${cause}`;
  const hint = `is it running? see ${inlineCommand`rollcall why ${service}/${instance.id}`}`;
  return new Failure(message, hint);
}

/** Sends the request to one instance and streams the response body to stdout. */
async function sendRequest(
  options: CallOptions,
  instance: Instance,
  context: RunContext,
): Promise<Response> {
  const { data, header, include, request } = options;
  const response = await fetchDirectly(buildRequestUrl(instance, options.path), {
    method: request ?? (data === undefined ? 'GET' : 'POST'),
    headers: { ...header },
    body: data ?? null,
    signal: context.signal,
    secureContext: instance.url.startsWith('https:') ? getSystemContext() : undefined,
  });
  if (include) note(`${instance.id} ${instance.url} ${response.status} ${response.statusText}`);
  if (response.body !== null) {
    const body = Readable.fromWeb(response.body as ReadableStream);
    await pipeline(body, process.stdout, { end: false });
  }
  return response;
}

function buildRequestUrl(instance: Instance, path: string): string {
  if (!/^https?:/.test(instance.url)) {
    throw new UsageError(
      `${instance.service}/${instance.id} uses ${instance.protocol}, not HTTP`,
      `get its address with ${inlineCommand`rollcall url ${instance.service}`} and use a client for that protocol`,
    );
  }
  // Resolve dot segments first, so that they cannot leave the instance's base path.
  const { pathname, search } = new URL(`http://service/${path.replace(/^\//, '')}`);
  return instance.url.replace(/\/$/, '') + pathname + search;
}

/**
 * Picks a healthy instance, never a suspect. Unlike the SDK, a script that gets a single URL cannot
 * retry on another instance.
 */
function pickHealthy(view: Discovery): Instance {
  const instance = view.pick();
  if (isHealthy(instance)) return instance;
  const { service, instances, settings } = view;
  const healthyInstances = route(instances, getVersionPolicy(settings?.release)).endpoints.filter(
    isHealthy,
  );
  if (healthyInstances.length > 0) return healthyInstances[randomInt(healthyInstances.length)]!;
  throw new RollcallError(
    'NO_INSTANCE',
    `${service}: no healthy instance; only suspect instances receive traffic`,
  );
}

export function addUrl(program: Command): void {
  program
    .child('url', 'print the URL of one healthy instance of a service')
    .argument('<service>', 'name of the service', parseName)
    .output()
    .clientAction(async (client, service: string, { output }: Flags) => {
      const { url } = pickHealthy(await openServiceView(client, service));
      await printResult({ url }, output, [url]);
    })
    .examples([
      ['web', 'http://127.0.0.1:41873'],
      ['curl "$(rollcall url web)/health"', 'call an instance that is UP'],
    ]);
}
