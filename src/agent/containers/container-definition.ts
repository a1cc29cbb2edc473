/**
 * Pure functions that derive a service from a container. Labels are untrusted, because an image can
 * carry them. They only choose among the container's own ports, and cannot name an address, a
 * network, an ID, a token or a check.
 */
import { isIPv6 } from 'node:net';
import { constants } from 'node:os';
import { OWN_HOST } from '../../common/health/probe-target.js';
import { formatHostPort, isLoopback, isWildcard } from '../../common/lib/net/address.js';
import { invalidArgument } from '../../common/model/errors.js';
import { HOSTS_SERVICE } from '../../common/model/host-checks.js';
import { parseServiceEntry } from '../config/yaml-format.js';
import type { AgentSettings } from '../context.js';
import type { ContainerDefinition } from '../registry/service-definition.js';
import type { Container } from './engine-client.js';
import { STOPPING_MS_MAX } from './limits.js';

const PREFIX = 'rollcall.';
const TAG_PREFIX = 'rollcall.tags.';
/** These have the meaning of the same keys in a service file, except for `port`. */
const KEYS = ['service', 'port', 'protocol', 'base-path', 'weight', 'default-probe'];
/** The length to which engines abbreviate container IDs. */
const SHORT_ID_LENGTH = 12;
const SIGRTMIN = 34;
/** The exit code of a process that a signal has ended is this plus the signal's number. */
const SIGNAL_EXIT_BASE = 128;

type Settings = Pick<AgentSettings, 'host' | 'address' | 'containers'>;

export function getName({ Name }: Container): string {
  return Name.replace(/^\//, '');
}

/** `docker compose run` copies a service's labels to a container that runs another command. */
export function isOneOff({ Config }: Container): boolean {
  return Config.Labels['com.docker.compose.oneoff'] === 'True';
}

/**
 * A container that Podman is stopping counts as ended. Its status is `stopping`, or `running` since
 * Podman 5.6, where only `Running` shows the stop. Docker sets `Running` also between restarts.
 */
export function hasEnded(container: Container | undefined): boolean {
  const { Status, Running } = container?.State ?? {};
  return Status !== 'paused' && !(Status === 'running' && Running);
}

/**
 * Returns whether the container runs and is not being stopped. `signalTimes` has the time at which
 * the engine last sent each signal, because Docker reports a stopping container as running.
 */
export function isRunning(
  container: Container,
  signalTimes: ReadonlyMap<number, number>,
  nowMs: number,
): boolean {
  return !hasEnded(container) && !wasSignaledToStop(container, signalTimes, nowMs);
}

/**
 * Describes the exit of a container that has crashed. Returns undefined if it has succeeded or was
 * stopped. Podman has no event for a stop, so the stop signal in an exit code counts as one.
 */
export function describeCrash(
  container: Container,
  signalTimes: ReadonlyMap<number, number>,
  nowMs: number,
): string | undefined {
  const { ExitCode } = container.State;
  const isExpected = ExitCode === 0 || ExitCode === SIGNAL_EXIT_BASE + getStopSignal(container);
  if (!hasEnded(container) || isExpected || wasSignaledToStop(container, signalTimes, nowMs))
    return undefined;
  return `the container ${getName(container)} exited with ${ExitCode}`;
}

function wasSignaledToStop(
  container: Container,
  signalTimes: ReadonlyMap<number, number>,
  nowMs: number,
): boolean {
  const sinceMs = Math.max(Date.parse(container.State.StartedAt), nowMs - STOPPING_MS_MAX);
  const stopSignals = [getStopSignal(container), constants.signals.SIGKILL];
  return stopSignals.some((signal) => (signalTimes.get(signal) ?? 0) > sinceMs);
}

function getStopSignal({ Config }: Container): number {
  return toSignalNumber(Config.StopSignal || 'TERM');
}

function toSignalNumber(text: string): number {
  const name = text.toUpperCase().replace(/^SIG/, '');
  if (name.startsWith('RTMIN')) return SIGRTMIN + Number(name.slice('RTMIN'.length));
  return constants.signals[`SIG${name}` as NodeJS.Signals] ?? Number(name);
}

/** Throws INVALID_ARGUMENT if a label is invalid, or callers cannot reach the port. */
export function toService(
  container: Container,
  settings: Settings,
): Omit<ContainerDefinition, 'file' | 'token'> {
  const { fields, tags } = parseLabels(container.Config.Labels);
  const { address, port } = findEndpoint(container, fields.port, settings);
  const id = `${settings.host}-${container.Id.slice(0, SHORT_ID_LENGTH)}`;
  // This check also detects a container that ends while the engine is unreadable.
  const url = `tcp://${formatHostPort(address ?? OWN_HOST, Number(port))}`;
  const portCheck = { id: `port:${id}`, url, interval: '2s', rise: '1', fall: '2' };
  const entry = { ...fields, tags, id, address, port, checks: [portCheck] };
  const { spec, checks } = parseServiceEntry(entry, settings, hasHealthcheck(container)).service;
  const engineCheck = toEngineCheck(container, `container:${id}`);
  return { spec, checks, engineCheck, startedAt: container.State.StartedAt };
}

function parseLabels(labels: Readonly<Record<string, string>>) {
  const fields: Record<string, string> = {};
  const tags: [string, string][] = [];
  for (const [label, value] of Object.entries(labels)) {
    if (!label.startsWith(PREFIX)) continue;
    const key = label.slice(PREFIX.length);
    if (label.startsWith(TAG_PREFIX)) tags.push([label.slice(TAG_PREFIX.length), value]);
    else if (KEYS.includes(key)) fields[key] = value;
    else
      throw invalidArgument(
        `the label "${label}" is unknown: use ${KEYS.map((name) => PREFIX + name).join(', ')} or ${TAG_PREFIX}NAME`,
      );
  }
  if (fields.service === HOSTS_SERVICE)
    throw invalidArgument(
      `the service "${HOSTS_SERVICE}" is reserved for nodes: set ${PREFIX}service to another name`,
    );
  return { fields, tags: Object.fromEntries(tags) };
}

/**
 * Returns where the container's port is published, or else its own address on the operator's
 * network. An undefined address is that of the host.
 */
function findEndpoint(container: Container, label: string | undefined, settings: Settings) {
  const { Ports, Networks } = container.NetworkSettings;
  const port = label ?? findOnlyPort(container);
  const bindings = Ports[`${port}/tcp`] ?? [];
  // Docker may publish IPv4 and IPv6 on different ports. Podman leaves the address empty.
  const wildcards = ['', isIPv6(settings.address ?? '') ? '::' : '0.0.0.0'];
  const onHost = bindings.find(({ HostIp }) => wildcards.includes(HostIp));
  if (onHost !== undefined) return { address: undefined, port: onHost.HostPort };
  const other = bindings.find(({ HostIp }) => !isLoopback(HostIp) && !isWildcard(HostIp));
  if (other !== undefined) return { address: other.HostIp, port: other.HostPort };
  const network = settings.containers?.network;
  const address = network && Networks?.[network]?.IPAddress;
  if (address) return { address, port };
  const state = bindings[0] ? `published only on ${bindings[0].HostIp}` : 'not published';
  const networks = Object.keys(Networks ?? {}).join(', ') || 'none';
  const hint = network
    ? `give it an IPv4 address on the network "${network}"`
    : 'start the agent with --containers-network';
  throw invalidArgument(
    `its port "${port}" is ${state} (its networks: ${networks}): publish the port on the address of this host, or ${hint}; on the host network, use a service file`,
  );
}

/** Returns the only published TCP port, or the only exposed one if none is published. */
function findOnlyPort({ Config, NetworkSettings: { Ports } }: Container): string {
  const exposed = Object.keys({ ...Config.ExposedPorts, ...Ports })
    .filter((key) => key.endsWith('/tcp'))
    .map((key) => key.replace('/tcp', ''));
  const published = exposed.filter((port) => Ports[`${port}/tcp`]?.length);
  const ports = published.length > 0 ? published : exposed;
  if (ports.length === 1) return ports[0]!;
  throw invalidArgument(
    ports.length === 0
      ? 'it publishes and exposes no TCP port: run it with --publish, or set rollcall.port'
      : `it has several ports: set rollcall.port to one of ${ports.join(', ')}`,
  );
}

function hasHealthcheck({ State: { Health } }: Container): boolean {
  return Boolean(Health?.Status) && Health?.Status !== 'none';
}

/** The output of the container's own check is omitted, since all callers could read it. */
function toEngineCheck(container: Container, id: string): ContainerDefinition['engineCheck'] {
  const { Status, Health } = container.State;
  const state = Status === 'running' && hasHealthcheck(container) ? Health!.Status : Status;
  return {
    id,
    kind: 'custom',
    status: state === 'running' || state === 'healthy' ? 'passing' : 'critical',
    output: `the container ${getName(container)} is ${state}`,
  };
}
