/**
 * Random valid requests to `/v1/agent`, `/v1/catalog` and `/v1/health`, on few IDs, so that they
 * often collide. All checks have TTLs that outlast a sequence, so no result depends on time.
 */
import type { Random } from '../../../../src/common/lib/environment.js';
import { get, put, type Request, type Response, type Workload } from './request.js';

const PORTLESS_NAME = 'job';
const NAMES = ['web', 'db', 'pay.v1', PORTLESS_NAME];
/** "web" is also the ID of a registration that has only a name. */
const IDS = ['web', 'a', 'b:10.0.0.1:80', 'pg/pg1'];
const OWN_CHECK_IDS = ['ttl', 'x/y'];
/** The nodes of `/v1/catalog/register`. Consul's agent would remove such services from its own. */
export const EXTERNAL_NODES = { 'ext-1': '10.1.0.1', 'ext-2': '10.1.0.2' };
const EXTERNAL_IDS = ['a', 'e'];
const TAGS = ['primary', 'v1', 'version=2', 'version=3', 'consul', 'urlprefix-/a b', 'é'];
const META = { version: ['1', '2'], zone: ['z1', 'z2'], eureka: ['x'], empty: [''] };
const STATUSES = ['passing', 'warning', 'critical'];
const TEXTS = ['', 'ok', 'disk: 91 % <full> é'];

/** Filter expressions on a service. `$` stands for the prefix of the endpoint's selectors. */
const SERVICE_FILTERS = [
  '$Port == 80',
  '$Port != 8080',
  '"primary" in $Tags',
  'v1 not in $Tags',
  '$Tags contains "version=2"',
  '$Tags is empty',
  '$Meta is not empty',
  '$Meta.version == "1"',
  '$Meta.version != 1',
  '$Meta["zone"] == z1',
  'zone in $Meta',
  '$ID == "a"',
  '"pg" in $ID',
  '$Weights.Warning == 3',
  '$EnableTagOverride == false',
  '$TaggedAddresses.grpc.Port == 9000',
];
const CHECK_FILTERS = [
  '$Status == passing',
  '$Status != "critical"',
  '$CheckID == "service:a"',
  '$ServiceName == web',
  '$ServiceID != a',
  'primary in $ServiceTags',
  '$Name contains "Service"',
  '$Notes == ok',
];
const NODE_FILTERS = ['$Node == "ext-1"', '$Address != "10.1.0.2"', '$Meta.rack == r1'];

const withPrefix = (prefix: string, filters: readonly string[]) =>
  filters.map((filter) => filter.replace('$', prefix));

const FILTERS = {
  agentServices: [...withPrefix('', SERVICE_FILTERS), 'Service == web'],
  catalogService: [...withPrefix('Service', SERVICE_FILTERS), 'Node == "ext-1"'],
  healthService: [
    ...withPrefix('Service.', SERVICE_FILTERS),
    'Checks.Status == warning',
    'Checks.Name == alive',
    'Node.Node == "ext-1"',
  ],
  checks: withPrefix('', CHECK_FILTERS),
  nodes: withPrefix('', NODE_FILTERS),
};

/** The requests that remove everything that this workload, or an example, can register. */
export const CATALOG_RESET: readonly Request[] = [
  put('/v1/agent/maintenance?enable=false'),
  ...IDS.map((id) => put(`/v1/agent/service/deregister/${id}`)),
  ...Object.keys(EXTERNAL_NODES).map((Node) => put('/v1/catalog/deregister', { Node })),
];

type Option = string | false | undefined;

function toPath(path: string, ...options: readonly Option[]): string {
  const query = options.filter(Boolean).join('&');
  return query === '' ? path : `${path}?${query}`;
}

export class CatalogWorkload implements Workload {
  readonly reset = CATALOG_RESET;
  readonly #random: Random;
  /** The name of each service ID. An ID rarely moves to another service. */
  readonly #names = new Map<string, string>();
  /** The IDs of the services that were registered with the agent. Some may be gone. */
  readonly #registered = new Set<string>();
  /** The IDs of the TTL checks that were registered with the agent. Some may be gone. */
  readonly #checkIds = new Set<string>();
  /** Node maintenance is `outdated` if a service may have registered that it does not cover. */
  #nodeMaintenance: 'off' | 'on' | 'outdated' = 'off';

  constructor(random: Random) {
    this.#random = random;
  }

  next(): Request {
    // This extends it to new services at a member, and does nothing in Consul.
    if (this.#nodeMaintenance === 'outdated') return put('/v1/agent/maintenance?enable=true');
    const roll = this.#random.below(100);
    if (roll < 10 || this.#registered.size === 0) return this.#register();
    if (roll < 12) return put(`/v1/agent/service/deregister/${this.#serviceId()}`);
    if (roll < 15) return this.#registerCheck();
    if (roll < 17) return put(`/v1/agent/check/deregister/${this.#checkId()}`);
    if (roll < 30) return this.#heartbeat();
    if (roll < 35) return this.#maintenance();
    if (roll < 39) return this.#registerExternal();
    if (roll < 41) return this.#deregisterExternal();
    if (roll < 57) return this.#readAgent();
    return roll < 72 ? this.#readCatalog() : this.#readHealth();
  }

  observe({ path }: Request, { status }: Response): void {
    if (path.startsWith('/v1/agent/maintenance'))
      this.#nodeMaintenance = path.includes('enable=true') ? 'on' : 'off';
    if (path.startsWith('/v1/agent/service/register') && this.#nodeMaintenance === 'on')
      this.#nodeMaintenance = 'outdated';
    const [, kind, id] = /^\/v1\/agent\/(service|check)\/deregister\/(.*)$/.exec(path) ?? [];
    if (id === undefined || status !== 200) return;
    (kind === 'check' ? this.#checkIds : this.#registered).delete(decodeURIComponent(id));
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }

  /** Returns one of the items in one of `count` calls, and otherwise undefined. */
  #maybe<Item>(count: number, items: readonly Item[]): Item | undefined {
    return this.#oneIn(count) ? this.#pick(items) : undefined;
  }

  #encode(id: string): string {
    return this.#oneIn(3) ? encodeURIComponent(id) : id;
  }

  /** Returns a service ID for a URL. It is usually registered. */
  #serviceId(): string {
    return this.#encode(this.#pick(this.#oneIn(10) ? IDS : [...this.#registered]));
  }

  #checkId(): string {
    return this.#encode(this.#checkIds.size === 0 ? 'none' : this.#pick([...this.#checkIds]));
  }

  #name(id: string): string {
    if (!this.#names.has(id) || this.#oneIn(15)) this.#names.set(id, this.#pick(NAMES));
    return this.#names.get(id)!;
  }

  #serviceFields(name: string) {
    const meta = Object.entries(META).map(([key, values]) => [key, this.#maybe(3, values)]);
    return {
      Address: this.#maybe(2, ['10.0.0.1', '10.0.0.2', 'web.example.com', 'fd00::1']),
      Port: name === PORTLESS_NAME ? 0 : this.#pick([80, 8080]),
      Tags: this.#oneIn(5) ? undefined : TAGS.filter(() => this.#oneIn(3)),
      Meta: this.#oneIn(3) ? undefined : Object.fromEntries(meta),
      Weights: this.#maybe(3, [
        { Passing: 10, Warning: 3 },
        { Passing: 1, Warning: 1 },
        { Passing: 2, Warning: 0 },
      ]),
      TaggedAddresses: this.#maybe(4, [
        { grpc: { Address: 'grpc://10.0.0.1:9000', Port: 9000 } },
        { wan: { Address: '198.51.100.1', Port: 443 }, lan_ipv4: { Address: '10.9.9.9', Port: 1 } },
      ]),
      EnableTagOverride: this.#maybe(8, [true, false]),
    };
  }

  #checkFields() {
    return {
      TTL: this.#pick(['5m', '600s', '1h']),
      Status: this.#maybe(2, STATUSES),
      Notes: this.#maybe(3, TEXTS),
      DeregisterCriticalServiceAfter: this.#maybe(4, ['90m']),
    };
  }

  /** A check ID never moves to another service, because its status would then differ. */
  #ownCheckId(serviceId: string, position: number): string {
    return `${serviceId}-${OWN_CHECK_IDS[position % 2]}-${position}`;
  }

  #register(): Request {
    const id = this.#pick(IDS);
    const count = this.#pick([0, 1, 1, 1, 2, 3]);
    const checks = Array.from({ length: count }, (_, i) => {
      const CheckID = this.#oneIn(3) ? this.#ownCheckId(id, i) : undefined;
      this.#checkIds.add(CheckID ?? `service:${id}${count > 1 ? `:${i + 1}` : ''}`);
      return { CheckID, Name: this.#maybe(4, ['alive']), ...this.#checkFields() };
    });
    const hasSingle = this.#oneIn(2);
    const Name = this.#name(id);
    this.#registered.add(id);
    const path = toPath(
      '/v1/agent/service/register',
      this.#maybe(3, ['replace-existing-checks', 'replace-existing-checks=true']),
    );
    return put(path, {
      ID: Name === id && this.#oneIn(2) ? undefined : id,
      Name,
      ...this.#serviceFields(Name),
      Check: hasSingle ? (checks[0] ?? {}) : undefined,
      Checks: hasSingle ? checks.slice(1) : checks,
    });
  }

  #registerCheck(): Request {
    const ServiceID = decodeURIComponent(this.#serviceId());
    const id = this.#oneIn(3)
      ? `service:${ServiceID}`
      : this.#ownCheckId(ServiceID, this.#random.below(2));
    this.#checkIds.add(id);
    const names = this.#oneIn(3) ? { Name: id } : { ID: id, Name: 'extra' };
    return put('/v1/agent/check/register', { ...names, ServiceID, ...this.#checkFields() });
  }

  #heartbeat(): Request {
    const id = this.#checkId();
    const text = this.#maybe(2, TEXTS);
    if (this.#oneIn(3))
      return put(`/v1/agent/check/update/${id}`, { Status: this.#pick(STATUSES), Output: text });
    const verb = this.#pick(['pass', 'pass', 'pass', 'warn', 'fail']);
    return put(toPath(`/v1/agent/check/${verb}/${id}`, text && `note=${encodeURIComponent(text)}`));
  }

  #maintenance(): Request {
    const isNode = this.#oneIn(3);
    const path = isNode ? 'maintenance' : `service/maintenance/${this.#serviceId()}`;
    const reason = this.#maybe(2, ['reason=upgrade', 'reason=a%20b']);
    return put(toPath(`/v1/agent/${path}`, `enable=${this.#oneIn(isNode ? 3 : 2)}`, reason));
  }

  #registerExternal(): Request {
    const [Node, Address] = this.#pick(Object.entries(EXTERNAL_NODES));
    const ID = this.#pick(EXTERNAL_IDS);
    const Check = this.#oneIn(3)
      ? { CheckID: `ext:${ID}`, Name: 'external', ServiceID: ID, Status: this.#pick(STATUSES) }
      : undefined;
    const Service = this.#name(`${Node}/${ID}`);
    const hasService = Check !== undefined || !this.#oneIn(4);
    return put('/v1/catalog/register', {
      Node,
      Address,
      NodeMeta: Node === 'ext-1' ? { rack: 'r1' } : undefined,
      Service: hasService ? { ID, Service, ...this.#serviceFields(Service) } : undefined,
      Check,
    });
  }

  #deregisterExternal(): Request {
    const id = this.#pick(EXTERNAL_IDS);
    const target = this.#pick([{}, { ServiceID: id }, { ServiceID: id }, { CheckID: `ext:${id}` }]);
    const Node = this.#pick(Object.keys(EXTERNAL_NODES));
    return put('/v1/catalog/deregister', { Node, ...target });
  }

  #filter(expressions: readonly string[]): Option {
    if (!this.#oneIn(3)) return undefined;
    const [a, b, c] = Array.from({ length: 3 }, () => this.#pick(expressions));
    const forms = [a, a, a, `not ${a}`, `${a} and ${b}`, `${a} or ${b} and ${c}`];
    return `filter=${encodeURIComponent(this.#pick([...forms, `not (${a} or ${b})`])!)}`;
  }

  #tags(): Option[] {
    const tags = [this.#maybe(4, [...TAGS, 'PRIMARY', 'version']), this.#maybe(12, TAGS)];
    return tags.map((tag) => tag && `tag=${encodeURIComponent(tag)}`);
  }

  #queryOptions(): Option[] {
    return [
      this.#maybe(3, ['stale', 'consistent', 'dc=dc1', 'index=1&wait=2ms']),
      this.#maybe(8, ['node-meta=rack:r1', 'node-meta=rack:r2']),
    ];
  }

  #readAgent(): Request {
    const roll = this.#random.below(10);
    if (roll < 2) return get(toPath('/v1/agent/services', this.#filter(FILTERS.agentServices)));
    if (roll < 6) return get(toPath('/v1/agent/checks', this.#filter(FILTERS.checks)));
    if (roll < 8) return get(`/v1/agent/service/${this.#serviceId()}`);
    const target = roll < 9 ? `id/${this.#serviceId()}` : `name/${this.#pick(NAMES)}`;
    return get(toPath(`/v1/agent/health/service/${target}`, this.#maybe(4, ['format=text'])));
  }

  #readCatalog(): Request {
    const roll = this.#random.below(10);
    const options = this.#queryOptions();
    if (roll < 2) return get(toPath('/v1/catalog/services', ...options));
    if (roll < 3) return get(toPath('/v1/catalog/nodes', ...options, this.#filter(FILTERS.nodes)));
    if (roll < 5)
      return get(toPath(`/v1/catalog/node/${this.#node()}`, this.#filter(FILTERS.agentServices)));
    const path = `/v1/catalog/service/${this.#pick(NAMES)}`;
    return get(toPath(path, ...options, ...this.#tags(), this.#filter(FILTERS.catalogService)));
  }

  #readHealth(): Request {
    const roll = this.#random.below(10);
    const options = this.#queryOptions();
    const checkFilter = this.#filter(FILTERS.checks);
    if (roll < 1) return get(toPath(`/v1/health/node/${this.#node()}`, checkFilter));
    if (roll < 4) {
      const target = this.#oneIn(2)
        ? `checks/${this.#pick(NAMES)}`
        : `state/${this.#pick(['any', ...STATUSES])}`;
      return get(toPath(`/v1/health/${target}`, ...options, checkFilter));
    }
    const passing = this.#maybe(2, ['passing', 'passing=1', 'passing=true', 'passing=false']);
    const filter = this.#filter(FILTERS.healthService);
    const path = `/v1/health/service/${this.#pick(NAMES)}`;
    return get(toPath(path, passing, ...options, ...this.#tags(), filter));
  }

  #node(): string {
    return this.#pick(['127.0.0.1', ...Object.keys(EXTERNAL_NODES)]);
  }
}
