/**
 * `rollcall register SERVICE`: registers a server for as long as this command, or the COMMAND that
 * it wraps, is running; or permanently with `--static`.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Option } from 'commander';
import type { InternalClient } from '../../../client/api/internal.js';
import type { Client, Instance, InstancePatch, Registration } from '../../../client/index.js';
import { systemHostNetwork } from '../../../client/registration/address/host-network.js';
import { DEFAULT_CHECK_ID, toDefaultProbe } from '../../../common/health/default-probe.js';
import type { MonitorCheck } from '../../../common/health/local/check-monitor.js';
import { isLoopback } from '../../../common/lib/net/address.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { systemTime } from '../../../common/lib/time/system-clock.js';
import { withTimeout } from '../../../common/lib/time/timeout.js';
import { isRollcallError, messageWithoutCode } from '../../../common/model/errors.js';
import { SHUTDOWN_WAIT_MS_MAX, waitForActiveRequests } from '../../active-requests.js';
import { type Command, withClient } from '../../command-helpers.js';
import { Exit, Failure } from '../../errors.js';
import { type ProgramExit, runProgram } from '../../exec/run-program.js';
import {
  execInitShellIfPid1,
  keepAliveUntilAbort,
  onSignals,
  terminationSignals,
} from '../../exec/signals.js';
import {
  parseAdvertised,
  parseCheck,
  parseDurationOption,
  parseHeader,
  parseName,
  parsePort,
  parsePositiveInteger,
} from '../../option-parsers.js';
import { note, printLine } from '../../output.js';
import { withBackgroundOutput } from '../../standard-streams.js';
import { IS_WINDOWS } from '../../windows.js';
import {
  acceptsConnections,
  choosePort,
  FIELD_OPTIONS,
  getListeningTest,
  type RegisterArgs,
  type RegisterFlags,
  type RegisterInvocation,
  resolveListenAddress,
  toRegisterArgs,
  validateFlagCombination,
  waitForOpenPort,
} from './arguments.js';
import { toPeriodicChecks } from './checks.js';
import { findManagerWarning } from './process-managers.js';
import { listUdpAddresses } from './udp-ports.js';

const HELP = `
With COMMAND: it gets its port in $PORT; without --port a free one is picked. It starts even if the cluster
is unreachable, and is registered as soon as the cluster responds. It does not start if the cluster rejects the
registration, for example because the ID is in use. Without --check, the instance is STARTING until the
server responds, and a suspect once it has been silent for the session timeout. For protocols other than HTTP
and gRPC an open port is enough; with --protocol udp, a bound one (on Linux; elsewhere it is UP at once).
If the port is already open and a live registration has the ID, COMMAND starts, but is registered
only once the ID is free, unless you specify --takeover.
Signals are forwarded to COMMAND; SIGINT and SIGTERM only after the instance is DRAINING and its callers know.
That can take two minutes if some poll, so raise a process manager's stop timeout to 150 s. The signal also waits,
for up to 9 s in all, until the active requests of agents and SDKs have ended.
The manager must signal only this command: set KillMode=mixed in systemd, and --no-treekill in PM2.
It warns at its start if these settings are missing.
When COMMAND exits, the instance is deregistered and this command exits with the same exit code or signal.
If it fails or is killed without having been asked to stop, the instance is marked DOWN, and counts as lost.
Without COMMAND the instance stays registered until Ctrl-C.

With --check: STARTING until every check has succeeded, UP after --check-rise successes in a row, DOWN after
--check-fall failures in a row of any check. http(s):// succeeds with a status of 2xx, or with 429, which is a
warning; tcp:// when it connects; grpc(s):// when grpc.health.v1 reports SERVING. Redirects are not followed.
Without a host (/health, :8081/health) the instance's own address is checked. A certificate is verified only
if the check sends headers or a secret in its URL to another machine; name a private CA in NODE_EXTRA_CA_CERTS.
The start of a failed response becomes the check's output, which every reader of the service can see.

With --static this command returns immediately and the instance stays until \`rollcall deregister\`. With --check
as well, the command keeps running and keeps the state up to date.`;

export function addRegister(program: Command): void {
  const command = program
    .child('register', 'register a server for as long as it runs')
    .argument('<service>', 'name of the service', parseName)
    .argument('[command...]', 'after --: the command to run while registered')
    .action((service: string, commandLine: string[], flags: RegisterFlags) =>
      withBackgroundOutput(() => runRegister(command, { service, commandLine, flags })),
    );
  addInstanceOptions(command);
  command
    .option('--check-method <method>', 'method of the HTTP checks; default: GET')
    .option('--check-header <header>', '"name: value" for the HTTP checks, repeatable', parseHeader)
    .option('--check-tls-skip-verify', 'send the headers of HTTPS checks to any certificate')
    .duration('--check-interval <duration>', 'time between health checks', 5_000)
    .duration('--check-timeout <duration>', 'timeout of each health check', 2_000)
    .option('--check-rise <n>', 'consecutive successes that mark it UP', parsePositiveInteger, 2)
    .option('--check-fall <n>', 'consecutive failures that mark it DOWN', parsePositiveInteger, 3)
    .option('--no-default-probe', 'without --check, COMMAND is UP once its port is open');
  const timeoutHelp = 'deregister after this long without a heartbeat; default: 10s';
  const graceHelp = 'deregister this long after the process dies; default: 2s';
  command
    .addOption(
      new Option('--static', 'stays registered until `rollcall deregister`').conflicts([
        'sessionTimeout',
        'grace',
      ]),
    )
    .option('--session-timeout <duration>', timeoutHelp, parseDurationOption)
    .option('--grace <duration>', graceHelp, parseDurationOption)
    .option(
      '--takeover',
      'take over the ID from its current holder, which waits until it is free again',
    );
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
    ])
    .addHelpText('after', HELP);
}

/**
 * Adds the options that describe the instance. The most common come first, so that they are at the
 * top of the help.
 */
function addInstanceOptions(command: Command): void {
  const checkHelp =
    'health check: http(s)://…, tcp://…, grpc(s)://…, :8081/health or /health, repeatable';
  const { tags, address, ...otherOptions } = FIELD_OPTIONS;
  command
    .option('--port <port>', 'port of the server: a number, auto, or $PORT', (text) =>
      parsePort(text, process.env),
    )
    .option('--check <url>', checkHelp, parseCheck)
    .option(
      '--id <id>',
      'instance ID; default: <hostname>-<port>, or <address>-<port> if that ID is taken',
      parseName,
    )
    .addOption(tags)
    .addOption(address)
    .option(
      '--advertise <address>',
      'HOST:PORT or port that callers use, if it differs from the listen address',
      parseAdvertised,
    );
  for (const option of Object.values(otherOptions)) command.addOption(option);
}

async function runRegister(command: Command, request: RegisterInvocation): Promise<void> {
  validateFlagCombination(request);
  const { commandLine, flags } = request;
  const checks = toPeriodicChecks(flags);
  const isWrapped = commandLine.length > 0;
  if (isWrapped) execInitShellIfPid1();
  const port = await choosePort(request);
  const registerArgs = toRegisterArgs(request, port);
  await withClient(command, async (client) => {
    const reportChecks = await createCheckReporter(checks, registerArgs);
    if (!isWrapped) return registerExistingServer(client, registerArgs, reportChecks);
    const reportHealth = reportChecks ?? createDefaultReporter(registerArgs, flags.defaultProbe);
    const { code, signal } = await runAndRegister(client, commandLine, registerArgs, reportHealth);
    if (code !== 0) throw new Exit(code, '', '', signal);
  });
}

/**
 * Registers a server that is already running. `reportHealth`, if given, keeps the instance's state
 * up to date.
 */
async function registerExistingServer(
  client: Client,
  registerArgs: RegisterArgs,
  reportHealth?: HealthReporter,
): Promise<void> {
  const { service, target, options } = registerArgs;
  const registration = await client.register(service, target, { ...options, signals: false });
  const isStatic = options.static === true;
  if (!isStatic || reportHealth !== undefined)
    return keepRegistered(registration, isStatic, reportHealth);
  const hint = inlineCommand`rollcall deregister ${service}/${registration.id}`;
  printLine(`${describeRegistered(registration)}; stays until ${hint}`);
}

async function createCheckReporter(
  checks: readonly MonitorCheck[],
  registerArgs: RegisterArgs,
): Promise<HealthReporter | undefined> {
  if (checks.length === 0) return undefined;
  const { CheckMonitor } = await import('../../../common/health/local/check-monitor.js');
  return async (registration, signal) => {
    const monitor = new CheckMonitor({
      checks,
      isStatic: registerArgs.options.static,
      getEndpoint: () => resolveListenAddress(registration.instance, registerArgs),
      log: (_, text) => logRegistration(registration, text),
    });
    monitor.stopOn(signal);
    monitor.stopOn(registration.signal);
    monitor.reportTo({
      reportCheck: (check, options) => registration.reportCheck(check, options),
      markStarted: (options) => registration.setState('UP', options),
      onRecheck: (listener) => registration.onRecheck(listener),
    });
    registration.onPing(() => monitor.runDefaultProbe());
    await monitor.start();
  };
}

/**
 * Keeps a registration without a wrapped command alive until a termination signal arrives or the
 * instance is deregistered externally. If `isStatic`, the instance stays registered after this
 * process exits.
 */
async function keepRegistered(
  registration: Registration,
  isStatic: boolean,
  reportHealth: HealthReporter | undefined,
): Promise<void> {
  const stopHint = isStatic ? 'Ctrl-C stops the health check' : 'Ctrl-C deregisters it';
  const stopController = new AbortController();
  const removeSignalHandlers = onSignals(terminationSignals(), () => stopController.abort());
  // Print only after the signal handlers are installed: a script that waits for this line may send
  // a signal immediately.
  printLine(`${describeRegistered(registration)}; ${stopHint}`);
  registration.signal.addEventListener('abort', () => stopController.abort(), { once: true });
  void logStateChanges(registration, stopController.signal);
  void reportHealth?.(registration, stopController.signal);
  await keepAliveUntilAbort(stopController.signal);
  removeSignalHandlers();
  const { service, id } = registration;
  if (registration.signal.aborted) {
    const hint = `see ${inlineCommand`rollcall why ${service}/${id}`}`;
    throw new Failure(`${service}/${id} ${describeEnd(registration)}`, hint);
  }
  if (isStatic && registration.state !== 'REPLACED')
    note(`rollcall: ${service}/${id} stays ${registration.instance.state}`);
  else await deregisterWithTimeout(registration);
}

function describeRegistered({ service, id, instance, revision }: Registration): string {
  return `registered ${service}/${id} at ${instance.url}, rev ${revision}`;
}

/**
 * How long to wait for the first registration before starting COMMAND. A prompt rejection prevents
 * the start; an unresponsive cluster does not.
 */
const INITIAL_RESPONSE_MS = 1_000;

/**
 * Runs COMMAND regardless of cluster availability, and registers it as soon as the cluster
 * responds. The instance is STARTING, UP or DOWN as `reportHealth` decides, DRAINING before a
 * termination signal is forwarded, and deregistered when it exits.
 * Invariant: COMMAND never outlives this process. Rejects if the cluster rejects the initial
 * registration.
 */
async function runAndRegister(
  client: Client,
  commandLine: readonly string[],
  registerArgs: RegisterArgs,
  reportHealth: HealthReporter,
): Promise<ProgramExit> {
  const { service, target, options } = registerArgs;
  const registration = await client.register(service, target, {
    ...options,
    signals: false,
    retry: 'transient',
    // The open port is another server's. This one would replace it, and seem to be UP until it exits.
    unlessLive: options.takeover !== true && (await isPortOpen(target)),
  });
  const rejectionSignal = await awaitInitialResponse(registration);
  const doneController = new AbortController();
  void registration.ready().then(
    async () => {
      const { instance, revision } = registration;
      logRegistration(registration, `${instance.state} at ${instance.url}, rev ${revision}`);
      void logStateChanges(registration, doneController.signal);
      await reportHealth(registration, doneController.signal);
    },
    () => undefined,
  );
  void findManagerWarning(doneController.signal).then((warning) => {
    if (warning !== undefined) note(`rollcall: ${service}: ${warning}`);
  });
  if (IS_WINDOWS)
    note(`rollcall: on Windows, Ctrl-C stops ${commandLine[0]} without waiting for the drain`);
  const programExit = await runProgram(commandLine, {
    environment: { ...process.env, PORT: String(target.port) },
    terminateSignal: rejectionSignal,
    beforeTerminate: async (signal) => {
      note(`rollcall: ${service}: ${signal}: draining`);
      doneController.abort();
      await drain(client, registration);
    },
  });
  const hasCrashed = programExit.code !== 0 && !doneController.signal.aborted;
  const exitText = `exited with ${programExit.signal ?? programExit.code}`;
  doneController.abort();
  if (hasCrashed) await reportCrash(client, registration, exitText);
  else await deregisterWithTimeout(registration);
  if (rejectionSignal.aborted) throw rejectionSignal.reason;
  const ending = hasCrashed ? 'marked DOWN' : 'deregistered';
  const outcome = registration.revision === 0 ? 'was never registered' : ending;
  note(`rollcall: ${service}: ${outcome}, ${commandLine[0]} ${exitText}`);
  return programExit;
}

/** Resolves when the server may get its signal, at which many servers exit at once. */
async function drain(client: Client, registration: Registration): Promise<void> {
  const deadlineMs = systemTime.nowMs() + SHUTDOWN_WAIT_MS_MAX;
  const error = await registration.announceDrain();
  if (error)
    return logRegistration(registration, `could not be marked as DRAINING: ${error.message}`);
  if (registration.revision === 0) return;
  await waitForActiveRequests(client, [registration], {
    timeoutMs: deadlineMs - systemTime.nowMs(),
    log: (text) => note(`rollcall: ${registration.service}: ${text}`),
  });
}

/**
 * Resolves once the first registration attempt succeeds, the cluster proves unreachable, or the
 * wait times out. Throws if the cluster rejects it in that time; a slower rejection of the first
 * attempt aborts the returned signal instead. If the cluster was unreachable at first, the wrapped
 * command keeps running.
 */
async function awaitInitialResponse(registration: Registration): Promise<AbortSignal> {
  const rejectionController = new AbortController();
  const firstAttempt = awaitFirstAttempt(registration);
  firstAttempt.catch((error: unknown) => rejectionController.abort(error));
  await withTimeout(systemTime, INITIAL_RESPONSE_MS, firstAttempt);
  return rejectionController.signal;
}

const WAITING_FOR_ID =
  'is not registered until its ID is free: a running server has the ID and the port; stop it, or use --takeover';

/** Rejects if the cluster rejects the first attempt. The failure of a later one is only logged. */
async function awaitFirstAttempt(registration: Registration): Promise<void> {
  const log = (text: string, { message }: Error) =>
    note(`rollcall: ${registration.service}: ${text}: ${message}`);
  for await (const { state, error } of registration.states()) {
    if (registration.revision > 0) return;
    if (error === undefined) continue;
    if (state === 'FAILED') throw error;
    if (state === 'REPLACED') logRegistration(registration, WAITING_FOR_ID);
    else log('not registered yet: serving anyway and retrying', error);
    return void registration.ready().catch((reason: Error) => {
      if (registration.state === 'FAILED')
        log('registration was rejected: serving without it', reason);
    });
  }
}

/** Maximum time that an unresponsive cluster can delay the exit after a crash. */
const CRASH_REPORT_MS_MAX = 1_000;

/**
 * Marks the instance DOWN and disconnects, so that it counts as lost, like a server with the SDK that
 * crashes. A deregistration would raise no alert. The state and the critical check share one write.
 * The state is needed because a service that fails open sends traffic despite a critical check.
 */
async function reportCrash(
  client: Client,
  registration: Registration,
  output: string,
): Promise<void> {
  if (registration.revision === 0) return;
  const options = { timeoutMs: CRASH_REPORT_MS_MAX };
  await Promise.allSettled([
    registration.setState('DOWN', options),
    registration.reportCheck({ id: 'process', status: 'critical', output }, options),
  ]);
  await (client as InternalClient).detach();
}

const TERMINAL_STATES: ReadonlySet<string> = new Set(['DEREGISTERED', 'FAILED']);

/** Maximum number of distinct reasons that are logged for one interruption of a registration. */
const LOGGED_REASONS_MAX = 16;

/**
 * Logs the state changes of a registration until `signal` aborts. While it is interrupted, each
 * distinct reason is logged once, so that an expired token is not mistaken for a network failure.
 */
async function logStateChanges(registration: Registration, signal: AbortSignal): Promise<void> {
  const log = (text: string) => logRegistration(registration, text);
  const loggedReasons = new Set<string>();
  let previousState = 'REGISTERED';
  for await (const { state, error } of registration.states({ signal })) {
    if (signal.aborted) break;
    if (TERMINAL_STATES.has(state)) log(describeEnd(registration));
    if (state === 'REGISTERED' && state !== previousState) log('is registered again');
    if (state === 'REPLACED' && state !== previousState)
      log(`is not registered until its ID is free again: ${error?.message}`);
    if (state === 'REGISTERING' && state !== previousState)
      log('may have been deregistered; retrying');
    previousState = state;
    if (state === 'REGISTERED') loggedReasons.clear();
    if (state !== 'SUSPENDED' && (state !== 'REGISTERING' || error === undefined)) continue;
    const reason = error ? messageWithoutCode(error) : 'the cluster has not confirmed it';
    if (loggedReasons.has(reason) || loggedReasons.size >= LOGGED_REASONS_MAX) continue;
    loggedReasons.add(reason);
    log(`cannot renew its registration: ${reason}; retrying`);
  }
}

function logRegistration(registration: Registration, text: string): void {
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
async function deregisterWithTimeout(registration: Registration): Promise<void> {
  await withTimeout(systemTime, LEAVE_MS_MAX, registration.close()).catch(() => {});
}

/** Reports the server's health to the catalog until `signal` aborts. Never rejects. */
type HealthReporter = (registration: Registration, signal: AbortSignal) => Promise<void>;

type ListenAddress = Pick<Instance, 'address' | 'port' | 'protocol'>;

const LOOPBACK_ADDRESSES = ['127.0.0.1', '::1'];
const RETRY_MS = 250;
/**
 * How long to wait for the server to listen before telling the user what is being waited for. Most
 * servers listen sooner.
 */
const SLOW_START_WARNING_MS = 5_000;

/**
 * Returns whether a program on this machine listens on the port. An address of another machine, as
 * behind NAT, is not probed, because its timeout would delay the start.
 */
async function isPortOpen({ address, port, protocol }: RegisterArgs['target']): Promise<boolean> {
  if (protocol === 'udp') return ((await listUdpAddresses(port)) ?? []).length > 0;
  const hosts = new Set([...LOOPBACK_ADDRESSES, ...systemHostNetwork.addresses()]);
  if (address !== undefined && isLoopback(address)) hosts.add(address);
  const results = await Promise.all([...hosts].map((host) => acceptsConnections(host, port)));
  return results.includes(true);
}

/**
 * Returns a reporter that waits until the server listens, and then runs the default probe. Without
 * that, the instance is UP at once. Loopback is tried too, because the registered address may be
 * unreachable from this machine (NAT).
 */
function createDefaultReporter(registerArgs: RegisterArgs, isProbed = true): HealthReporter {
  const { target, options } = registerArgs;
  const hasExplicitAddress = target.address !== undefined || options.advertise !== undefined;
  return async (registration, signal) => {
    const { address, port, protocol } = resolveListenAddress(registration.instance, registerArgs);
    const isListening = getListeningTest(protocol);
    const hosts = [...new Set([address, ...LOOPBACK_ADDRESSES])];
    const doneController = new AbortController();
    void warnIfSlowToListen(
      registration,
      { hosts, port, protocol },
      AbortSignal.any([signal, doneController.signal]),
    );
    const firstOpenHost = await waitForOpenPort(hosts, port, signal, isListening);
    doneController.abort();
    if (firstOpenHost === undefined) return;
    // Probe the registered address again: the server may have started listening between two probes.
    const listeningHost =
      firstOpenHost === address || (await isListening(address, port)) ? address : firstOpenHost;
    const shouldChangeAddress =
      listeningHost !== address && isLoopback(address) && !hasExplicitAddress;
    if (!shouldChangeAddress && listeningHost !== address)
      warnIfUnreachable(registration, listeningHost);
    const patch: InstancePatch = shouldChangeAddress ? { address: listeningHost } : {};
    const endpoint = { address: listeningHost, port, protocol };
    const probe = isProbed ? toDefaultProbe(endpoint, options.sessionTimeoutMs) : undefined;
    if (probe === undefined) return setWithRetries(registration, { ...patch, state: 'UP' }, signal);
    if (shouldChangeAddress) await setWithRetries(registration, patch, signal);
    const check = { ...probe, id: DEFAULT_CHECK_ID, probe: probe.target };
    await (await createCheckReporter([check], registerArgs))?.(registration, signal);
  };
}

async function setWithRetries(
  registration: Registration,
  patch: InstancePatch,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted && !registration.signal.aborted) {
    if (await trySet(registration, patch)) return;
    await sleep(RETRY_MS, undefined, { signal }).catch(() => {});
  }
}

async function warnIfSlowToListen(
  registration: Registration,
  { hosts, port, protocol }: Omit<ListenAddress, 'address'> & { readonly hosts: readonly string[] },
  signal: AbortSignal,
): Promise<void> {
  await sleep(SLOW_START_WARNING_MS, undefined, { signal }).catch(() => {});
  if (signal.aborted) return;
  const addressHint = 'if it listens on another address, specify it with --address';
  if (protocol === 'udp') {
    const text = `is still STARTING: UDP port ${port} is not bound on ${hosts.join(', ')}`;
    return logRegistration(registration, `${text}; ${addressHint}`);
  }
  const { findConnectError } = await import('../../../common/health/probes/probe.js');
  const probes = hosts.map(async (host) => {
    const probeError = await findConnectError({ host, port }, SLOW_START_WARNING_MS, signal);
    return `${host}: ${probeError ?? 'connected'}`;
  });
  const probeResults = (await Promise.all(probes)).join(', ');
  if (signal.aborted) return;
  const hint = `${addressHint}; for UDP, add --protocol udp; callers cannot reach a Unix socket`;
  logRegistration(
    registration,
    `is still STARTING: port ${port} does not accept connections (${probeResults}); ${hint}`,
  );
}

/**
 * Warns that the server listens on `listeningHost` but not on its registered address. It warns only
 * if the registered address belongs to this machine, since a remote one may be behind NAT.
 */
function warnIfUnreachable(registration: Registration, listeningHost: string): void {
  const { address } = registration.instance;
  if (isLoopback(address)) {
    const text = `listens on ${listeningHost}, but not on its registered address ${address}`;
    logRegistration(registration, `${text}; register it with --address ${listeningHost}`);
  } else if (systemHostNetwork.addresses().includes(address)) {
    const text = `listens only on ${listeningHost}: callers on other machines cannot reach it at ${address}`;
    logRegistration(registration, `${text}; make it listen on 0.0.0.0`);
  }
}

/** Applies the patch. Returns false after a retryable error, and true otherwise. */
async function trySet(registration: Registration, patch: InstancePatch): Promise<boolean> {
  try {
    const { revision, state, url } = await registration.set(patch);
    const addressSuffix = patch.address === undefined ? '' : ` at ${url}`;
    logRegistration(registration, `${patch.state ?? state}${addressSuffix}, rev ${revision}`);
    return true;
  } catch (error) {
    return !isRollcallError(error) || !error.retryable;
  }
}
