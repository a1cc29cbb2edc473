/**
 * `rollcall register SERVICE`: registers a server for as long as this command, or the COMMAND that
 * it wraps, is running; or permanently with `--static`.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Option } from 'commander';
import type {
  Client,
  ClientLogger,
  Instance,
  InstancePatch,
  Registration,
} from '../../../client/index.js';
import { thisMachine } from '../../../client/registration/address/interfaces.js';
import { Enrolment } from '../../../integrations/servers/registration-loop.js';
import { isLoopback } from '../../../lib/net/address.js';
import { systemTime } from '../../../lib/time/system-clock.js';
import { within } from '../../../lib/time/timeout.js';
import { isRollcallError } from '../../../model/errors.js';
import { askedEndpoints, type Command, withClient } from '../../context.js';
import { Exit, Failure } from '../../errors.js';
import { type ProgramEnd, runProgram } from '../../exec/run.js';
import { endingSignals, leaveInitToShell, onSignals, stayUntil } from '../../exec/signals.js';
import { note, printLine } from '../../output.js';
import {
  parseAdvertised,
  parseAtLeastOne,
  parseCheck,
  parseDurationOption,
  parseName,
  parsePort,
} from '../../parse.js';
import {
  accepts,
  checkTogether,
  choosePort,
  FIELD_OPTIONS,
  listeningAt,
  type RegisterFlags,
  type Request,
  untilAccepting,
  type Wanted,
  wantedBy,
} from './request.js';

const HELP = `
With COMMAND: it gets its port in $PORT; without --port a free one is picked. It starts even if the cluster
is unreachable, and is registered as soon as the cluster responds. It does not start if the cluster rejects the
registration, for example because the ID is in use. The instance is STARTING until the port accepts
connections. Signals are forwarded to COMMAND; SIGINT and SIGTERM only after the instance is DRAINING. When
COMMAND exits, the instance is deregistered and this command exits with the same exit code or signal.
Without COMMAND the instance stays registered until Ctrl-C.

With --check: STARTING until the first success, UP after --check-rise successes in a row, DOWN after
--check-fall failures in a row. http(s):// succeeds with a status of 2xx (redirects are not followed,
certificates are not verified), tcp:// when it connects, grpc:// when grpc.health.v1 reports SERVING. Without a
host (/health, :8081/health) the instance's own address is checked.

With --static this command returns immediately and the instance stays until \`rollcall deregister\`. With --check
as well, the command keeps running and keeps the state up to date.`;

export function addRegister(program: Command): void {
  const command = program
    .child('register', 'register a server for as long as it runs')
    .argument('<service>', 'name of the service', parseName)
    .argument('[command...]', 'after --: the command to run while registered')
    .action((service: string, commandLine: string[], flags: RegisterFlags) =>
      runRegister(command, { service, commandLine, flags }),
    );
  addInstanceOptions(command);
  command
    .duration('--check-interval <duration>', 'time between health checks', 5_000)
    .duration('--check-timeout <duration>', 'timeout of each health check', 2_000)
    .option('--check-rise <n>', 'consecutive successes that mark it UP', parseAtLeastOne, 2)
    .option('--check-fall <n>', 'consecutive failures that mark it DOWN', parseAtLeastOne, 3);
  const timeout = 'deregister after this long without a heartbeat; default: 10s';
  const grace = 'deregister this long after the process dies; default: 2s';
  command
    .addOption(
      new Option('--static', 'stays registered until `rollcall deregister`').conflicts([
        'sessionTimeout',
        'grace',
      ]),
    )
    .option('--session-timeout <duration>', timeout, parseDurationOption)
    .option('--grace <duration>', grace, parseDurationOption)
    .option('--takeover', 'take over the ID from its current holder, which is deregistered')
    .option('--dry-run', 'show what would be registered and who holds the ID; change nothing');
  command
    .examples([
      ['web -- node server.js', 'on a free port, passed in $PORT'],
      ['web --port 8080 -- ./server', 'on this port'],
      ['web --check /health -- node server.js', 'UP or DOWN according to a health check'],
      ['web --id blue --zone a --tag v=2 -- ./server', 'with an ID, a zone and tags'],
      ['db --port 5432 --protocol postgres', 'an already running server, until Ctrl-C'],
      [
        'db --port 5432 --address 10.0.0.9 --static --check tcp://10.0.0.9:5432',
        'a remote server, health-checked by this command',
      ],
      ['web --id blue --port 8080 --dry-run', 'check whether the ID is free'],
    ])
    .addHelpText('after', HELP);
}

/**
 * Adds the options that describe the instance. The most common come first, so that they are at the
 * top of the help.
 */
function addInstanceOptions(command: Command): void {
  const check = 'health check: http(s)://…, tcp://…, grpc://…, :8081/health or /health';
  const { tags, address, ...others } = FIELD_OPTIONS;
  command
    .option('--port <port>', 'port of the server: a number, auto, or $PORT', (text) =>
      parsePort(text, process.env),
    )
    .option('--check <url>', check, parseCheck)
    .option(
      '--id <id>',
      'default: <hostname>-<port>, or <address>-<port> if that ID is taken',
      parseName,
    )
    .addOption(tags)
    .addOption(address)
    .option(
      '--advertise <address>',
      'HOST:PORT or port that callers use, if it differs from the listen address',
      parseAdvertised,
    );
  for (const option of Object.values(others)) command.addOption(option);
}

async function runRegister(command: Command, request: Request): Promise<void> {
  checkTogether(request);
  const { commandLine, flags } = request;
  const isWrapped = commandLine.length > 0 && flags.dryRun !== true;
  if (isWrapped) leaveInitToShell();
  const port = await choosePort(request);
  const wanted = wantedBy(request, port);
  await withClient(command, async (client) => {
    if (flags.dryRun === true) {
      const { dryRun } = await import('./dry-run.js');
      return dryRun(client, wanted, askedEndpoints(command).join(', '));
    }
    const announce = await announceOf(flags, wanted);
    if (!isWrapped) return registerRunning(client, wanted, announce);
    const { code, signal } = await runRegistered(client, commandLine, wanted, announce);
    if (code !== 0) throw new Exit(code, '', '', signal);
  });
}

/**
 * Registers a server that is already running. `reportHealth`, if given, keeps the instance's state
 * up to date.
 */
async function registerRunning(client: Client, wanted: Wanted, announce?: Announce): Promise<void> {
  const { service, target, options } = wanted;
  const registration = await client.register(service, target, options);
  const isStatic = options.static === true;
  if (!isStatic || announce !== undefined) return hold(client, registration, isStatic, announce);
  const hint = `\`rollcall deregister ${service}/${registration.id}\``;
  printLine(`${describeRegistered(registration)}; stays until ${hint}`);
}

async function announceOf(flags: RegisterFlags, wanted: Wanted): Promise<Announce | undefined> {
  const { check, checkInterval, checkTimeout, checkRise, checkFall } = flags;
  if (check === undefined) return undefined;
  const { followCheck } = await import('../../check/runner.js');
  return (registration, signal) => {
    const terms = {
      target: check(listeningAt(registration.instance, wanted)),
      intervalMs: checkInterval,
      timeoutMs: checkTimeout,
      rise: checkRise,
      fall: checkFall,
      say: (text: string) => say(registration, text),
    };
    return followCheck(registration, terms, signal);
  };
}

/**
 * Keeps a registration without a wrapped command alive until a termination signal arrives or the
 * instance is deregistered externally. If `isStatic`, the instance stays registered after this
 * process exits.
 */
async function hold(
  client: Client,
  registration: Registration,
  isStatic: boolean,
  announce: Announce | undefined,
): Promise<void> {
  const toStop = isStatic ? 'Ctrl-C stops the health check' : 'Ctrl-C deregisters it';
  const done = new AbortController();
  const stop = onSignals(endingSignals(), () => done.abort());
  // Print only after the signal handlers are installed: a script that waits for this line may send
  // a signal immediately.
  printLine(`${describeRegistered(registration)}; ${toStop}`);
  registration.signal.addEventListener('abort', () => done.abort(), { once: true });
  void follow(client, registration, done.signal);
  void announce?.(registration, done.signal);
  await stayUntil(done.signal);
  stop();
  const { service, id } = registration;
  if (registration.signal.aborted) {
    const hint = `see \`rollcall why ${service}/${id}\``;
    throw new Failure(`${service}/${id} ${describeEnd(registration)}`, hint);
  }
  if (isStatic) note(`rollcall: ${service}/${id} stays ${registration.instance.state}`);
  else await leave(registration);
}

function describeRegistered({ service, id, instance, revision }: Registration): string {
  return `registered ${service}/${id} at ${instance.url}, rev ${revision}`;
}

/**
 * How long to wait for the first registration before starting COMMAND. A prompt rejection prevents
 * the start; an unresponsive cluster does not.
 */
const FIRST_WORD_MS = 1_000;
/**
 * Maximum time that an unresponsive cluster can delay forwarding a termination signal to COMMAND.
 */
const DRAIN_MS_MAX = 1_000;

/**
 * Runs COMMAND regardless of cluster availability, and registers it as soon as the cluster
 * responds. The instance is STARTING until its port accepts connections, UP while it runs (or as
 * its health check decides), DRAINING before a termination signal is forwarded, and deregistered
 * when it exits.
 * Invariant: COMMAND never outlives this process. Rejects if the cluster rejects the initial
 * registration.
 */
async function runRegistered(
  client: Client,
  commandLine: readonly string[],
  wanted: Wanted,
  announce: Announce | undefined,
): Promise<ProgramEnd> {
  const { service, target, options } = wanted;
  const enrolment = new Enrolment({
    register: (said) => client.register(service, target, { ...options, ...said }),
    state: 'STARTING',
    log: noting(service),
  });
  const refused = await firstWord(enrolment);
  const over = new AbortController();
  const isPlaced = target.address !== undefined || options.advertise !== undefined;
  const tell = announce ?? announceUp(isPlaced, (told) => listeningAt(told, wanted));
  void enrolment.registered.then(
    async (registration) => {
      const { instance, revision } = registration;
      say(registration, `${instance.state} at ${instance.url}, rev ${revision}`);
      void follow(client, registration, over.signal);
      await tell(registration, over.signal);
    },
    () => undefined,
  );
  const end = await runProgram(commandLine, {
    environment: { ...process.env, PORT: String(target.port) },
    over: refused,
    beforeEnd: async (signal) => {
      note(`rollcall: ${service}: ${signal}: draining`);
      over.abort();
      await drain(enrolment);
    },
  });
  over.abort();
  await leave(enrolment);
  if (refused.aborted) throw refused.reason;
  const how = enrolment.registration === undefined ? 'was never registered' : 'deregistered';
  note(`rollcall: ${service}: ${how}, ${commandLine[0]} exited with ${end.signal ?? end.code}`);
  return end;
}

/**
 * Starts the registration and resolves once it succeeds, the cluster is unreachable, or the wait
 * times out. Throws on a prompt rejection. A late rejection aborts the returned signal instead, so
 * that whether COMMAND may run does not depend on cluster load. If the cluster was unreachable
 * first, COMMAND keeps running.
 */
async function firstWord(enrolment: Enrolment): Promise<AbortSignal> {
  const refused = new AbortController();
  const started = enrolment.start(false);
  started.catch((error: unknown) => refused.abort(error));
  await within(systemTime, FIRST_WORD_MS, started);
  return refused.signal;
}

/**
 * Marks the instance as DRAINING, then waits as long as the members report that polling callers
 * need to notice it.
 */
async function drain(enrolment: Enrolment): Promise<void> {
  const registration = await within(systemTime, DRAIN_MS_MAX, enrolment.drain());
  if (registration !== undefined) await sleep(registration.drainWaitMs);
}

/** Returns a logger that prints the registration's background activity to stderr. */
function noting(service: string): ClientLogger {
  const tell = (fields: object, message: string): void => {
    const { error } = fields as { readonly error?: Error };
    note(`rollcall: ${service}: ${message}${error === undefined ? '' : `: ${error.message}`}`);
  };
  return { debug: () => undefined, info: tell, warn: tell, error: tell };
}

const LOOK_MS = 1_000;
const FINAL: ReadonlySet<string> = new Set(['REPLACED', 'DEREGISTERED', 'FAILED']);

/** Logs the state changes of a registration until `signal` aborts. Never rejects. */
async function follow(
  client: Client,
  registration: Registration,
  signal: AbortSignal,
): Promise<void> {
  let wasAway = false;
  let trouble: Disposable | undefined;
  try {
    for await (const state of registration.states({ signal })) {
      if (signal.aborted) break;
      if (state === 'REGISTERED' && wasAway) say(registration, 'is registered again');
      if (state === 'REGISTERING') say(registration, 'may have been deregistered; retrying');
      if (FINAL.has(state)) say(registration, describeEnd(registration));
      if (state === 'SUSPENDED') trouble ??= tellTrouble(client, registration);
      else if (state !== 'REGISTERING') trouble = void trouble?.[Symbol.dispose]();
      wasAway = state !== 'REGISTERED';
    }
  } catch (error) {
    if (!signal.aborted) say(registration, String(error));
  } finally {
    trouble?.[Symbol.dispose]();
  }
}

/**
 * Logs why the registration cannot be renewed, each distinct reason once, so that an expired token
 * is not mistaken for a network failure.
 */
function tellTrouble(client: Client, registration: Registration): Disposable {
  const told = new Set<string>();
  const look = (): void => {
    const { state, endpoints } = client.describe();
    const reasons = endpoints.flatMap(({ lastError }) => lastError ?? []);
    const isHeard = state === 'READY' || reasons.length === 0;
    const found = isHeard ? ['the cluster has not confirmed it'] : reasons;
    const news = [...new Set(found)].filter((reason) => !told.has(reason));
    for (const reason of news) told.add(reason);
    if (news.length > 0)
      say(registration, `cannot renew its registration: ${news.join('; ')}; retrying`);
  };
  look();
  const timer = setInterval(look, LOOK_MS).unref();
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

function say(registration: Registration, text: string): void {
  note(`rollcall: ${registration.service}/${registration.id} ${text}`);
}

function describeEnd(registration: Registration): string {
  return `is no longer registered: ${registration.reason?.message ?? registration.state}`;
}

const LEAVE_MS_MAX = 2_000;

/**
 * Deregisters gracefully, but with a timeout: if the cluster does not respond, the instance is
 * removed when the session's grace period expires. Never rejects.
 */
async function leave(registration: { close(): Promise<void> }): Promise<void> {
  await within(systemTime, LEAVE_MS_MAX, registration.close()).catch(() => {});
}

/** Reports the server's health to the catalog until `signal` aborts. Never rejects. */
type Announce = (registration: Registration, signal: AbortSignal) => Promise<void>;

type Place = Pick<Instance, 'address' | 'port'>;

const LOOPBACK = ['127.0.0.1', '::1'];
const RETRY_MS = 250;
/**
 * How long to wait for the server to listen before telling the user what is being waited for. Most
 * servers listen sooner.
 */
const LATE_MS = 5_000;

/**
 * Returns a reporter that marks the instance UP once its port accepts connections. Loopback is
 * probed too, because the registered address may be unreachable from this machine (NAT).
 * `hasExplicitAddress` says whether the user specified the address. `getListenAddress` maps the
 * advertised instance to the address on which the server listens.
 */
function announceUp(isGiven: boolean, placeOf: (told: Instance) => Place): Announce {
  return async (registration, signal) => {
    const { address, port } = placeOf(registration.instance);
    const hosts = [...new Set([address, ...LOOPBACK])];
    const over = new AbortController();
    void sayIfLate(registration, { hosts, port }, AbortSignal.any([signal, over.signal]));
    const first = await untilAccepting(hosts, port, signal);
    over.abort();
    if (first === undefined) return;
    // Probe the registered address again: the server may have started listening between two probes.
    const found = first === address || (await accepts(address, port)) ? address : first;
    const moves = found !== address && isLoopback(address) && !isGiven;
    if (!moves && found !== address) sayIfHidden(registration, found);
    const patch: InstancePatch = moves ? { state: 'UP', address: found } : { state: 'UP' };
    while (!signal.aborted && !registration.signal.aborted) {
      if (await trySet(registration, patch)) return;
      await sleep(RETRY_MS, undefined, { signal }).catch(() => {});
    }
  };
}

async function sayIfLate(
  registration: Registration,
  { hosts, port }: { readonly hosts: readonly string[]; readonly port: number },
  signal: AbortSignal,
): Promise<void> {
  await sleep(LATE_MS, undefined, { signal }).catch(() => {});
  if (signal.aborted) return;
  const { probe } = await import('../../check/probe.js');
  const limit = AbortSignal.any([signal, AbortSignal.timeout(LATE_MS)]);
  const tried = hosts.map(async (host) => {
    const verdict = await probe({ type: 'tcp', host, port }, limit);
    return `${host}: ${verdict ?? 'connected'}`;
  });
  const answers = (await Promise.all(tried)).join(', ');
  if (signal.aborted) return;
  const hint =
    'if it listens on another address, specify it with --address; callers cannot reach a Unix socket';
  say(registration, `is still STARTING: port ${port} does not accept connections (${answers}); ${hint}`);
}

/**
 * Warns that the server listens on `listeningHost` but not on its registered address. Only a local
 * registered address is conclusive: if it refuses this process, it refuses callers too.
 */
function sayIfHidden(registration: Registration, found: string): void {
  const { address } = registration.instance;
  if (isLoopback(address)) {
    const text = `accepts connections on ${found}, but not on its registered address ${address}`;
    say(registration, `${text}; register it with --address ${found}`);
  } else if (thisMachine.addresses().includes(address)) {
    const text = `accepts connections only on ${found}: callers on other machines cannot reach it at ${address}`;
    say(registration, `${text}; make it listen on 0.0.0.0`);
  }
}

/** Applies the patch. Returns false after a retryable error, and true otherwise. */
async function trySet(registration: Registration, patch: InstancePatch): Promise<boolean> {
  try {
    const { revision, url } = await registration.set(patch);
    const where = patch.address === undefined ? '' : ` at ${url}`;
    say(registration, `UP${where}, rev ${revision}`);
    return true;
  } catch (error) {
    return !isRollcallError(error) || !error.retryable;
  }
}
