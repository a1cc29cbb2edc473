/** Tests which service the agent derives from the recorded containers of Docker and Podman. */
import { describe, expect, test } from 'vitest';
import { isRunning, toService } from '../../../src/agent/containers/container-definition.js';
import type { Container } from '../../../src/agent/containers/engine-client.js';
import { STOPPING_MS_MAX } from '../../../src/agent/containers/limits.js';
import { errorWith } from '../../support/assertions/errors.js';
import { RECORDED, withLabels } from '../../support/containers/recorded-engine.js';

const HOST = { host: 'host1', address: undefined };
const PORT = { 'rollcall.port': '80' };

describe.each([
  ['docker', 32768],
  ['podman', 34567],
] as const)('%s', (engine, port) => {
  const { healthy, starting } = RECORDED[engine];

  test("the instance has the published port, the labels' fields and the engine's health", () => {
    const labels = { ...PORT, 'rollcall.tags.version': '1.10', 'rollcall.weight': '5', other: 'x' };
    expect(toService(withLabels(healthy, labels), HOST)).toMatchObject({
      spec: { service: 'web', address: '', port, weight: 5, tags: { version: '1.10' } },
      engineCheck: { status: 'passing' },
    });
    expect(toService(withLabels(starting, PORT), HOST).engineCheck.status).toBe('critical');
  });

  test('a container without a HEALTHCHECK gets the default probe, unless a label turns it off', () => {
    const plain = { ...healthy, State: { ...healthy.State, Health: undefined } };
    const listChecks = (container: Container, labels = {}) =>
      toService(withLabels(container, { ...PORT, ...labels }), HOST).checks.map(
        ({ id }) => id.split(':')[0],
      );
    expect(listChecks(plain)).toEqual(['port', 'responds']);
    expect(listChecks(plain, { 'rollcall.default-probe': 'false' })).toEqual(['port']);
    expect(listChecks(healthy)).toEqual(['port']);
  });

  test.each([
    ['address', '169.254.169.254'],
    ['checks', 'http://169.254.169.254/'],
    ['command', 'id'],
    ['token', 'x'],
    ['id', 'other'],
    ['named-ports.ssh', '22'],
    ['port', '22'],
    ['port', '81'],
    ['port', ''],
    ['service', ''],
    ['service', 'a/b'],
    ['service', '_hosts'],
    ['weight', '-1'],
    ['protocol', 'http://example.com/'],
  ])('the label rollcall.%s=%s is rejected', (key, value) => {
    const container = withLabels(healthy, { ...PORT, [`rollcall.${key}`]: value });
    expect(() => toService(container, HOST)).toThrow(errorWith('INVALID_ARGUMENT'));
  });

  test('a container with several ports and no label, or with none, is rejected', () => {
    const unpublished = { ...withLabels(healthy, PORT), NetworkSettings: { Ports: {} } };
    for (const container of [healthy, unpublished])
      expect(() => toService(container, HOST)).toThrow(errorWith('INVALID_ARGUMENT'));
  });
});

test('a port that is published on one address is registered and checked there', () => {
  const Ports = { '80/tcp': [{ HostIp: '10.0.0.2', HostPort: '8080' }], '443/tcp': [] };
  const { spec, checks } = toService(
    { ...RECORDED.docker.healthy, NetworkSettings: { Ports } },
    HOST,
  );
  expect(spec).toMatchObject({ address: '10.0.0.2', port: 8080 });
  expect(checks[0]?.definition.probe?.target).toEqual({
    kind: 'tcp',
    host: '10.0.0.2',
    port: 8080,
  });
});

test.each([
  ['', 15, false],
  ['', 1, true],
  ['SIGQUIT', 3, false],
  ['quit', 9, false],
  ['3', 3, false],
  ['SIGRTMIN+3', 37, false],
])(
  'with the stop signal "%s", a container runs after signal %i: %s',
  (StopSignal, signal, runs) => {
    const container = { ...RECORDED.docker.stopping, Config: { Labels: {}, StopSignal } };
    const startMs = Date.parse(container.State.StartedAt);
    const signals = new Map([[signal, startMs + 1]]);
    expect(isRunning(container, signals, startMs + 2)).toBe(runs);
    expect(isRunning(container, signals, startMs + 2 + STOPPING_MS_MAX)).toBe(true);
    expect(isRunning(container, new Map([[signal, startMs - 1]]), startMs + 2)).toBe(true);
  },
);

describe('with --containers-network', () => {
  const settings = { ...HOST, containers: { socketPath: '', tokenFile: '', network: 'services' } };
  const other = { IPAddress: '172.18.0.2' };
  const Networks = { other, services: { IPAddress: '172.30.0.2' } };
  const publish = (HostIp: string) => [{ HostIp, HostPort: '8080' }];
  const create = (NetworkSettings: Container['NetworkSettings'], labels = {}) =>
    withLabels({ ...RECORDED.docker.healthy, NetworkSettings }, labels);

  test.each([
    ['the only exposed TCP port', { '80/tcp': [], '53/udp': [] }, {}, '172.30.0.2:80'],
    ['a labeled port that is not exposed', {}, PORT, '172.30.0.2:80'],
    ['a labeled port beside a published one', { '81/tcp': publish('') }, PORT, '172.30.0.2:80'],
    ['a port that is published on loopback', { '80/tcp': publish('::1') }, {}, '172.30.0.2:80'],
    ['a published port', { '80/tcp': publish('10.0.0.2'), '81/tcp': [] }, {}, '10.0.0.2:8080'],
  ])('%s is registered and checked where callers reach it', (_, Ports, labels, endpoint) => {
    const { spec, checks } = toService(create({ Ports, Networks }, labels), settings);
    expect(`${spec.address}:${spec.port}`).toBe(endpoint);
    expect(checks[0]?.definition.probe?.target).toMatchObject({
      host: spec.address,
      port: spec.port,
    });
  });

  test.each([
    ['is on another network', create({ Ports: {}, Networks: { other } }, PORT)],
    ['has no address', create({ Ports: {}, Networks: { services: { IPAddress: '' } } }, PORT)],
    ['exposes no port', create({ Ports: {}, Networks })],
    ['exposes two ports', create({ Ports: { '80/tcp': [], '81/tcp': [] }, Networks })],
    ['names a network', create({ Ports: {}, Networks }, { ...PORT, 'rollcall.network': 'other' })],
  ])('a container that %s is rejected', (_, container) => {
    expect(() => toService(container, settings)).toThrow(errorWith('INVALID_ARGUMENT'));
  });

  test.each(['', '0', '65536', '80/tcp', '80@169.254.169.254'])(
    'the port "%s" is rejected',
    (port) => {
      const container = create({ Ports: {}, Networks }, { 'rollcall.port': port });
      expect(() => toService(container, settings)).toThrow(errorWith('INVALID_ARGUMENT'));
    },
  );
});
