import { describe, expect, test } from 'vitest';
import type { ServiceEntry } from '../../../src/agent/config/config-entry.js';
import { parseConsulFile } from '../../../src/agent/config/consul-format.js';
import { parseYamlFile } from '../../../src/agent/config/yaml-format.js';
import { OWN_HOST } from '../../../src/common/health/probe-target.js';

const parseYaml = (text: string, address?: string) => parseYamlFile(text, { host: 'h1', address });
const parseService = (text: string, address?: string) =>
  (parseYaml(text, address)[0] as ServiceEntry).service;
const parseJson = (value: unknown) => parseConsulFile(JSON.stringify(value), 'h1');

describe('the YAML format', () => {
  test.each([
    ['', ['responds:a']],
    ['checks: []', ['responds:a']],
    ['default-probe: false', []],
    ['protocol: udp', []],
    ['checks: [/health]', ['service:a']],
    ['checks: [{ ttl: 10s }]', ['service:a']],
    ['checks: [{ ttl: 10s }], default-probe: true', ['service:a', 'responds:a']],
  ])('a service with { %s } has the checks %j', (fields, ids) => {
    const { checks } = parseService(`{ service: web, id: a, port: 80, ${fields} }`);
    expect(checks.map(({ id }) => id)).toEqual(ids);
  });

  test("a service in Consul's format gets no default probe", () => {
    expect(parseJson({ service: { name: 'web', port: 80 } })[0]!.service.checks).toEqual([]);
  });

  test('a file may have entries, lists and empty documents', () => {
    const text = `service: web\nport: 80\n---\n# nothing\n---
- { service: db, select: primary, listen: 5432 }
- { service: api, listen: 81, protocol: http }`;
    expect(parseYaml(text)).toMatchObject([
      {
        service: {
          spec: { service: 'web', id: 'h1-80', address: '', port: 80 },
          checks: [{ id: 'responds:h1-80' }],
        },
      },
      { fixedPort: { service: 'db', select: 'primary', listen: 5432, protocol: 'tcp' } },
      { fixedPort: { service: 'api', listen: 81, protocol: 'http' } },
    ]);
    expect(parseYaml('# nothing\n')).toEqual([]);
  });

  test('every field reaches the registration, and a tag keeps its text', () => {
    const { spec, token } = parseService(`{ service: web, port: 80, id: blue, address: 10.0.0.1,
      protocol: https, base-path: /api, weight: 0, zone: a, tags: { v: 1.10 },
      named-ports: { metrics: 9100 }, token: secret }`);
    expect(token).toBe('secret');
    expect(spec).toMatchObject({
      id: 'blue',
      address: '10.0.0.1',
      protocol: 'https',
      basePath: '/api',
      weight: 0,
      zone: 'a',
      tags: { v: '1.10' },
      ports: { metrics: 9100 },
    });
  });

  test('a check is a URL, a command or a TTL', () => {
    const { checks } = parseService(`{ service: web, port: 80, checks: [/health,
      { url: "tcp://localhost:81", interval: 1s, timeout: 500ms, rise: 1, fall: 4 },
      { command: exit 0 }, { command: [sleep, 1] }, { id: beat, ttl: 30s }] }`);
    const schedule = { intervalMs: 1_000, timeoutMs: 500, failuresBeforeCritical: 4 };
    expect(checks).toMatchObject([
      { id: 'service:h1-80:1', kind: 'http', status: 'critical' },
      { kind: 'tcp', definition: { probe: schedule } },
      { kind: 'custom', command: { args: ['/bin/sh', '-c', 'exit 0'], intervalMs: 5_000 } },
      { kind: 'custom', command: { args: ['sleep', '1'] } },
      { id: 'beat', kind: 'ttl', definition: { ttlMs: 30_000, deregisterAfterMs: 0 } },
    ]);
  });

  test.each([
    ['', undefined, OWN_HOST],
    ['', '10.0.0.1', OWN_HOST],
    ['address: 10.0.0.2,', '10.0.0.1', '10.0.0.2'],
  ])('with "%s" on an agent at %s, a path is checked at %s', (field, address, host) => {
    const { checks } = parseService(`{ service: a, port: 80, ${field} checks: [/up] }`, address);
    expect(checks[0]!.definition.probe!.target).toMatchObject({ url: `http://${host}:80/up` });
  });

  test.each([
    ['service: a', 'line 1: port is required'],
    ['- { service: a, port: 1 }\n- { service: b, port: x }', 'line 2: port must be an integer'],
    ['{ service: a, port: 1, wieght: 2 }', /"wieght".*weight/],
    ['{ service: a, port: 1, listen: 2 }', 'unknown key "port"'],
    ['{ service: a/b, port: 1 }', 'service is invalid'],
    ['{ service: a, port: 1, address: 0.0.0.0 }', 'address "0.0.0.0"'],
    ['{ service: a, port: 1, tags: { __proto__: x } }', '__proto__'],
    ['{ service: a, port: 1, checks: [health] }', 'checks.0: url must be'],
    ['{ service: a, port: 1, checks: [{ ttl: 1s, url: /a }] }', 'unknown key "url"'],
    ['{ service: a, port: 1, checks: [{ url: /a, interval: 1ms }] }', 'interval must be'],
    ['{ service: a, port: 1, checks: [{ url: "tcp://a:1", method: GET }] }', 'do not apply'],
    ['{ service: a, port: 1, checks: [{ command: [] }] }', 'checks.0: command'],
    ['{ service: a, port: 1, checks: [{ id: x, ttl: 1s }, { id: x, ttl: 1s }] }', 'the id "x"'],
    ['service: a\nservice: b', 'line 2'],
    ['text', 'must be a map'],
  ])('%j is rejected with its position and field', (text, expected) => {
    expect(() => parseYaml(text)).toThrow(expected);
  });
});

describe("Consul's format", () => {
  test('services and checks get the IDs that Consul gives them, and localhost stays', () => {
    const http = { http: 'http://localhost:80/up', interval: '10s' };
    const entries = parseJson({
      service: { name: 'web', port: 80, token: 't', enable_tag_override: false, check: http },
      services: [
        { id: 'a', name: 'db', port: 1, checks: [{ ttl: '5s' }, { args: ['x'], interval: '1s' }] },
      ],
      check: { id: 'extra', service_id: 'a', tcp: 'localhost:1', interval: '1s' },
    });
    const [web, db] = entries.map(({ service }) => service);
    expect(web).toMatchObject({
      spec: { service: 'web', id: 'web@h1', address: '' },
      token: 't',
      checks: [{ id: 'service:web', definition: { probe: { target: { url: http.http } } } }],
    });
    expect(db!.checks).toMatchObject([
      { id: 'service:a:1', kind: 'ttl', definition: { deregisterAfterMs: 0 } },
      { id: 'service:a:2', kind: 'custom', command: { args: ['x'], timeoutMs: 30_000 } },
      { id: 'extra', kind: 'tcp' },
    ]);
  });

  test.each([
    [{ service: { name: 'a', port: '80' } }, 'service.Port must be'],
    [{ service: { name: 'a', port: 1, prot: 0 } }, 'unknown key "prot"'],
    [{ datacenter: 'dc1' }, 'datacenter'],
    [{ service: { name: 'a', port: 1, check: { args: ['x'] } } }, 'check "service:a": Interval'],
    [{ service: { name: 'a', port: 1, check: { args: ['x'], ttl: '1s' } } }, 'args cannot'],
    [{ check: { ttl: '1s' } }, 'needs an id or a name'],
    [{ check: { name: 'disk', ttl: '1s', service_id: 'b' } }, 'service_id "b"'],
  ])('%j is rejected with its field', (value, expected) => {
    expect(() => parseJson(value)).toThrow(expected);
  });

  test('enable_tag_override is rejected, because nothing could override the tags', () => {
    const service = { name: 'db', port: 1, enable_tag_override: true };
    expect(() => parseJson({ service })).toThrow(/is not supported.*rollcall promote/);
  });

  test('a syntax error does not quote the file', () => {
    expect(() => parseConsulFile('{"token": secret}', 'h1')).toThrow(/^(?!.*secret).*JSON/);
  });
});
