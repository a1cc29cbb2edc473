/**
 * Tests template rendering: invalid templates are rejected, and instance fields cannot inject
 * config directives.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it, test } from 'vitest';
import { parse } from 'yaml';
import { parseTemplate } from '../../../../src/cli/commands/render/template.js';
import {
  listServers,
  toTemplateServers,
} from '../../../../src/cli/commands/render/template-servers.js';
import { explainUrlParts } from '../../../../src/cli/explain-url-parts.js';
import { decodeInstance } from '../../../../src/common/codec/instance.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import type { VersionPolicy } from '../../../../src/common/model/split.js';
import { instance, instanceNode } from '../../../support/builders/instance.js';

const RESOLUTIONS = new Map([
  ['web.example.com', { ip: '10.0.0.1' }],
  ['gone.example.com', { error: 'ENOTFOUND' }],
]);

function render(text: string, lists: Readonly<Record<string, readonly Instance[]>>): string {
  return parseTemplate(text).render(
    (section) => listServers(section, { instances: lists[section.service]! }, RESOLUTIONS).servers,
  );
}

const instanceOnPort = (port: number, overrides: Partial<Instance> = {}): Instance =>
  instance({ id: `i${port}`, address: '10.0.0.1', port, ...overrides });
const RESOLVABLE = instanceOnPort(2, { id: 'named', address: 'web.example.com' });
const UNRESOLVABLE = instanceOnPort(3, { address: 'gone.example.com' });

describe('template rendering', () => {
  it('a service section repeats for each server, and an inverted section renders when there is none', () => {
    const text =
      'a\n{{#service web}}\n- {{hostPort}}\n{{/service web}}\n{{^service web}}\nnone\n{{/service web}}\nb\n';
    expect(parseTemplate(text).services).toEqual(['web']);
    expect(render(text, { web: [instanceOnPort(1), instanceOnPort(2)] })).toBe(
      'a\n- 10.0.0.1:1\n- 10.0.0.1:2\nb\n',
    );
    expect(render(text, { web: [] })).toBe('a\nnone\nb\n');
  });

  it('a template can reference several services, including names that contain dots', () => {
    const text = '{{#service a}}a{{port}} {{/service a}}{{#service a.b}}b{{port}}{{/service a.b}}';
    expect(parseTemplate(text).services).toEqual(['a', 'a.b']);
    expect(render(text, { a: [instanceOnPort(1)], 'a.b': [instanceOnPort(2)] })).toBe('a1 b2');
  });

  it('a template can look up tags and named ports, and test whether they exist', () => {
    const text =
      '{{#service web}}{{#tags.new}}{{tags.new}}!{{/tags.new}}{{^tags.new}}old{{/tags.new}} {{ports.metrics}} {{tags.constructor}};{{/service web}}';
    const web = [
      instanceOnPort(1, { tags: { new: 'yes' }, ports: { metrics: 9 } }),
      instanceOnPort(2),
    ];
    expect(render(text, { web })).toBe('yes! 9 ;old  ;');
  });

  it('a tag without a value is present, and renders as empty text', () => {
    const text =
      '{{#service web}}{{port}}{{#tags.canary}}+{{tags.canary}}{{/tags.canary}}{{^tags.canary}}-{{/tags.canary}} {{/service web}}';
    const web = [instanceOnPort(1, { tags: { canary: '' } }), instanceOnPort(2)];
    expect(render(text, { web })).toBe('1+ 2- ');
  });

  it('a tag may have dots in its name', () => {
    const web = [instanceOnPort(1, { tags: { 'a.b/c': 'x', 'a/b/c': 'y' } })];
    expect(render('{{#service web}}{{tags.a.b/c}}{{tags.a/b/c}}{{/service web}}', { web })).toBe(
      'xy',
    );
  });

  it('a server does not inherit a tag from the server of an enclosing section', () => {
    const text = '{{#service a}}{{tags.t}}{{#service b}}[{{tags.t}}]{{/service b}}{{/service a}}';
    const a = [instanceOnPort(1, { tags: { t: 'x' } })];
    expect(render(text, { a, b: [instanceOnPort(2)] })).toBe('x[]');
  });

  it('only the instance with the primary role is primary, whichever have the tag', () => {
    const db = (['superseded', 'current', 'standby'] as const).map((primary, i) =>
      instanceOnPort(i + 1, { tags: { role: 'primary' }, annotations: { primary } }),
    );
    expect(render('{{#service db}}{{#primary}}{{port}}{{/primary}}{{/service db}}', { db })).toBe(
      '2',
    );
  });

  it.each(['\r\n', '\r'])(
    'a template with the line end %j renders like one with Unix line ends',
    (end) => {
      const text = 'a\n{{#service web}}\n{{port}}\n{{/service web}}\n'.replaceAll('\n', end);
      expect(render(text, { web: [instanceOnPort(1)] })).toBe('a\n1\n');
    },
  );

  it('sections may be nested 32 deep, and no deeper', () => {
    const nest = (depth: number) =>
      `{{#service web}}${'{{#id}}'.repeat(depth - 1)}x${'{{/id}}'.repeat(depth - 1)}{{/service web}}`;
    expect(render(nest(32), { web: [instanceOnPort(1)] })).toBe('x');
    for (const depth of [33, 10_000])
      expect(() => parseTemplate(nest(depth))).toThrow('nested more than 32 deep');
  });

  it.each([
    '{{#service web}}\n{{adress}}{{/service web}}',
    '{{#service web}}{{/service web}}\n\n{{port}}',
    '{{#service web}}{{address.length}}{{/service web}}',
    '{{#service a/b}}{{/service a/b}}',
    '{{#service web}}{{>other}}{{/service web}}',
    '{{#service web}}',
    '{{#web}}{{/web}}',
    'no service',
  ])('rejects the invalid template %j', (text) => {
    expect(() => parseTemplate(text)).toThrowErrorMatchingSnapshot();
  });
});

test('instance fields are sanitized so that they cannot inject lines or directives, except in triple braces', () => {
  const hostile = 'x;\n} server 6.6.6.6; # "\'`$(id)\\';
  const web = [instanceOnPort(1, { id: hostile, zone: hostile, tags: { t: hostile } })];
  const text = '{{#service web}}{{id}} {{zone}} {{tags.t}}{{/service web}}';
  for (const word of render(text, { web }).split(' ')) expect(word).toMatch(/^[\w.]+$/);
  const raw = '{{#service web}}{{{tags.t}}}{{/service web}}';
  expect(render(raw, { web })).toBe(hostile);
});

describe('TLS and base paths', () => {
  const plain = instanceOnPort(1);
  const secure = instanceOnPort(2, { protocol: 'https' });
  const shop = instanceOnPort(3, { basePath: '/shop' });
  const both = instanceOnPort(4, { protocol: 'grpcs', basePath: 'shop/' });
  const all = [both, shop, secure, plain];

  function list(name: string, body: string, instances: Instance[], versions?: VersionPolicy) {
    let result = { ports: [] as number[], warnings: [] as readonly string[] };
    parseTemplate(`{{#service ${name}}}${body}{{/service ${name}}}`).render((section) => {
      const { servers, warnings } = listServers(section, { instances, versions });
      result = { ports: servers.map(({ port }) => port), warnings };
      return servers;
    });
    return result;
  }

  it.each([
    ['http://web', '{{ipPort}}', [1]],
    ['https://web/', '{{ipPort}}', [2]],
    ['HTTPS://web', '{{ipPort}}', [2]],
    ['http://web/shop', '{{ipPort}}', [3]],
    ['https://web/shop', '{{url}}', [4]],
    ['web', '{{ipPort}}', [1]],
    ['web', '{{port}}{{#tls}} ssl{{/tls}}', [2, 1]],
    ['web', '{{hostPort}}{{basePath}}', [3, 1]],
    ['web', '{{protocol}}{{hostPort}}{{basePath}}', [4, 3, 2, 1]],
    ['web', '{{url}}{{port}}', [4, 3, 2, 1]],
    ['web', '{{ip}}:{{ports.metrics}}', [4, 3, 2, 1]],
  ])('the section %s with %s lists %j, and names the others', (name, body, ports) => {
    const skipped = all.filter(({ port }) => !ports.includes(port));
    const warnings = skipped.map(({ id }) => expect.stringContaining(`web/${id} is skipped`));
    expect(list(name, body, all)).toEqual({ ports, warnings });
  });

  it('a warning names the difference, and the section that would list the instance', () => {
    expect(list('http://web', '{{ipPort}}', [both]).warnings).toMatchInlineSnapshot(`
      [
        "web/i4 is skipped: it uses TLS and has the base path /shop, so it needs a section {{#service https://web/shop}}",
        "no instance of http://web is left: files are written without it",
      ]
    `);
  });

  it('without a plain instance, a section without a URL lists those like the oldest, and warns', () => {
    expect(list('web', '{{ipPort}}', [secure, shop])).toMatchInlineSnapshot(`
      {
        "ports": [
          2,
        ],
        "warnings": [
          "web/i3 is skipped: it does not use TLS and has the base path /shop, so it needs a section {{#service http://web/shop}}",
          "every server of web uses TLS, which the template does not render: configure the proxy for that, and name the section {{#service https://web}}",
        ],
      }
    `);
  });

  it('a plain canary does not displace the version that the proxy is configured for', () => {
    const split = { tag: 'version', value: '8', oldValues: [''], weight: 5, seed: 's' };
    const canary = { ...plain, tags: { version: '8' } };
    expect(list('web', '{{ipPort}}', [canary, secure], { split }).ports).toEqual([2]);
  });

  it('instances that share a port under different base paths stay separate servers', () => {
    expect(list('web', '{{url}}', [shop, { ...shop, id: 'b', basePath: '/pay' }]).ports).toEqual([
      3, 3,
    ]);
  });

  it.each(['nginx', 'haproxy', 'envoy'])(
    'the bundled %s template lists only plain instances',
    (name) => {
      const file = new URL(`../../../../cluster/render/${name}.mustache`, import.meta.url);
      const renderFile = (web: Instance[]) => render(readFileSync(file, 'utf8'), { web });
      expect(renderFile(all)).toBe(renderFile([plain]));
      expect(renderFile([secure, shop])).toBe(renderFile([]));
    },
  );

  it('`why` names the instances', () => {
    expect(explainUrlParts([...all, { ...secure, id: 'x' }])).toMatchInlineSnapshot(`
      [
        "web/i4 uses TLS and has the base path /shop. DNS and Consul's API cannot express that, and a proxy's template needs a section for https://web/shop.",
        "web/i3 has the base path /shop. DNS and Consul's API cannot express that, and a proxy's template needs a section for http://web/shop.",
        "web/i2 uses TLS, like 1 other. DNS cannot express that, and a proxy's template needs a section for https://web.",
      ]
    `);
  });
});

describe('server lists for templates', () => {
  const getServerPorts = (list: readonly Instance[]) =>
    toTemplateServers(list).map(({ port }) => port);

  it('a template never lists a DRAINING, STARTING or DOWN instance, even when no other is UP', () => {
    const nonUpInstances = (['DRAINING', 'DOWN', 'STARTING'] as const).map((state, i) =>
      instanceOnPort(i + 2, { state }),
    );
    expect(getServerPorts([instanceOnPort(1), ...nonUpInstances])).toEqual([1]);
    expect(getServerPorts(nonUpInstances)).toEqual([]);
    expect(getServerPorts([])).toEqual([]);
  });

  it('a template marks a timed-out server as suspect, unless a healthy instance has the same address and port', () => {
    const text = '{{#service web}}{{port}}{{#suspect}}?{{/suspect}} {{/service web}}';
    const web = [
      instanceOnPort(1, { suspect: true }),
      instanceOnPort(2, { suspect: true }),
      instanceOnPort(2, { id: 'b' }),
      instanceOnPort(3),
    ];
    expect(render(text, { web })).toBe('1? 2 3 ');
  });

  it('a template omits an instance whose address is not a host name or an IP address', () => {
    const addresses = ['a;b', 'a..b', "$(id)'", 'web_1.example.com', 'fd00::1'];
    expect(
      getServerPorts(addresses.map((address, i) => instanceOnPort(i + 1, { address }))),
    ).toEqual([4, 5]);
  });

  it("weights in a rendered template keep the traffic split's percentages even if one instance has a huge, unvalidated weight", () => {
    const raw = decodeInstance(instanceNode({ port: 2, weight: 1e308 }))!;
    const split = { tag: 'version', value: '8', oldValues: [''], weight: 50, seed: 's' };
    const servers = toTemplateServers(
      [instanceOnPort(1), raw, instanceOnPort(3, { tags: { version: '8' } })],
      { split },
    );
    expect(servers.map(({ weight }) => weight)).toEqual([128, 128, 256]);
  });

  it('template weights are scaled to at most 256, and weight 0 excludes a server unless all are 0', () => {
    const getServerWeights = (...instanceWeights: number[]) =>
      toTemplateServers(instanceWeights.map((weight, i) => instanceOnPort(i + 1, { weight }))).map(
        ({ weight }) => weight,
      );
    expect(getServerWeights(100, 50)).toEqual([100, 50]);
    expect(getServerWeights(100, 0)).toEqual([100]);
    expect(getServerWeights(0, 0)).toEqual([1, 1]);
    expect(getServerWeights(100_000, 50_000, 1)).toEqual([256, 128, 1]);
  });

  it('instances with the same address and port are merged into one server with the summed weight', () => {
    expect(
      toTemplateServers([instanceOnPort(1), instanceOnPort(1, { id: 'b' }), instanceOnPort(2)]),
    ).toMatchObject([
      { port: 1, weight: 200 },
      { port: 2, weight: 100 },
    ]);
  });

  it('the hostPort template variable puts an IPv6 address in brackets', () => {
    const [server] = toTemplateServers([instanceOnPort(1, { address: 'fd00::1' })]);
    expect(server).toMatchObject({ address: 'fd00::1', hostPort: '[fd00::1]:1' });
  });
});

test('the bundled Envoy template renders a valid ClusterLoadAssignment (EDS) response', () => {
  const file = new URL('../../../../cluster/render/envoy.mustache', import.meta.url);
  const renderEnvoyConfig = (web: readonly Instance[]) =>
    parse(render(readFileSync(file, 'utf8'), { web }));
  const lbEndpoint = (port: number) => ({
    endpoint: { address: { socket_address: { address: '10.0.0.1', port_value: port } } },
    load_balancing_weight: 100,
  });
  const assignment = (endpoints: readonly object[]) => ({
    '@type': 'type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment',
    cluster_name: 'web',
    endpoints: [{ lb_endpoints: endpoints }],
  });
  expect(renderEnvoyConfig([instanceOnPort(1), instanceOnPort(2)])).toEqual({
    resources: [assignment([lbEndpoint(1), lbEndpoint(2)])],
  });
  expect(renderEnvoyConfig([instanceOnPort(1), RESOLVABLE, UNRESOLVABLE])).toEqual({
    resources: [assignment([lbEndpoint(1), lbEndpoint(2)])],
  });
  for (const web of [[], [UNRESOLVABLE]])
    expect(renderEnvoyConfig(web)).toEqual({ resources: [assignment([])] });
});

test('the bundled hosts template begins each line with an IP address', () => {
  const file = new URL('../../../../cluster/render/hosts.mustache', import.meta.url);
  const text = render(readFileSync(file, 'utf8'), { web: [RESOLVABLE, UNRESOLVABLE] });
  expect(text.match(/^\S+ web$/gm)).toEqual(['10.0.0.1 web']);
});

test('an unresolvable instance is omitted before routing, and a resolved one is merged with its address', () => {
  const text = '{{#service web}}{{ipPort}}*{{weight}} {{/service web}}';
  expect(render(text, { web: [UNRESOLVABLE, instanceOnPort(1, { weight: 0 })] })).toBe(
    '10.0.0.1:1*1 ',
  );
  expect(render(text, { web: [RESOLVABLE, instanceOnPort(2)] })).toBe('10.0.0.1:2*200 ');
});

test('only a template that uses an IP address needs host names to be resolved', () => {
  const needsIp = (body: string) => parseTemplate(`{{#service ip}}${body}{{/service ip}}`).needsIp;
  const bodies = ['{{ip}}', '{{{ipPort}}}', '{{#ip}}x{{/ip}}', 'ip {{hostPort}}'];
  expect(bodies.map(needsIp)).toEqual([true, true, true, false]);
});
