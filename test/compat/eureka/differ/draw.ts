/**
 * Generates random sequences of valid requests. It uses few instances, so that requests interact.
 * It avoids the requests after which the two registries differ: `differences.ts` has an example of
 * each.
 */
import type { Random } from '../../../../src/common/lib/environment.js';
import type { Element, EurekaRequest } from './client.js';

const APPS = ['WEB', 'ORDERS-V2', 'HELLO.V1'];
const VIPS = ['shop', 'Shop', 'front'];
const STATUSES = ['UP', 'UP', 'UP', 'DOWN', 'STARTING', 'UNKNOWN'];
const ALL_STATUSES = [...STATUSES, 'OUT_OF_SERVICE', 'OUT_OF_SERVICE'];
const METADATA_KEYS = ['zone', 'version', 'management.port', 'weight', 'build-id'];
const METADATA_VALUES = ['1', '100', '007', '', 'eu-1', 'a "b" \\', '<&>', 'é✓'];
/** The clients' clock starts years before the servers', so that their timestamps are distinct. */
const CLIENT_EPOCH_MS = 1_600_000_000_000;

export const MY_OWN = {
  '@class': 'com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo',
  name: 'MyOwn',
};
const AMAZON = {
  '@class': 'com.netflix.appinfo.AmazonInfo',
  name: 'Amazon',
  metadata: { 'instance-id': 'i-1', 'availability-zone': 'eu-1a' },
};

interface Target {
  readonly app: string;
  readonly id: string;
  /** Some clients never send `lastDirtyTimestamp`. */
  readonly hasClock: boolean;
}

const TARGETS: readonly Target[] = APPS.flatMap((app) =>
  [1, 2, 3].map((n) => ({ app, id: `h${n}:${app.toLowerCase()}:80`, hasClock: n < 3 })),
);

/** Returns `length` random requests, followed by those that empty the registry. */
export function drawSequence(random: Random, length: number): EurekaRequest[] {
  const generator = new RequestGenerator(random);
  const cleanup = TARGETS.map(({ app, id }): EurekaRequest => {
    return { method: 'DELETE', path: `/apps/${app}/${id}`, format: 'json' };
  });
  return [...Array.from({ length }, () => generator.draw()), ...cleanup];
}

class RequestGenerator {
  readonly #random: Random;
  #clockMs = CLIENT_EPOCH_MS;

  constructor(random: Random) {
    this.#random = random;
  }

  draw(): EurekaRequest {
    const target = this.#pick(TARGETS);
    const format = this.#pick(['json', 'json', 'xml'] as const);
    const app = `/apps/${this.#pick([target.app, target.app.toLowerCase()])}`;
    const id = this.#pick([target.id, encodeURIComponent(target.id)]);
    const instance = `${app}/${id}`;
    const lastDirtyTimestamp = target.hasClock
      ? this.#maybe(this.#clockMs - this.#random.below(20))
      : undefined;
    const request = (method: EurekaRequest['method'], path: string, query: Element = {}) => {
      const params = Object.entries(query).filter(([, value]) => value !== undefined);
      const search = params.map(([name, value]) => `${name}=${value}`).join('&');
      return { method, format, path: search === '' ? path : `${path}?${search}` };
    };
    const roll = this.#random.below(100);
    if (roll < 22) return { ...request('POST', app), instance: this.#drawInstance(target) };
    if (roll < 34)
      return request('PUT', instance, { status: this.#maybe('UP'), lastDirtyTimestamp });
    if (roll < 44) {
      const value = this.#pick(ALL_STATUSES);
      return request('PUT', `${instance}/status`, { value, lastDirtyTimestamp });
    }
    if (roll < 51) {
      const value = this.#maybe(this.#pick(STATUSES));
      return request('DELETE', `${instance}/status`, { value, lastDirtyTimestamp });
    }
    if (roll < 57) return request('DELETE', instance);
    if (roll < 67) return request('GET', '/apps/delta');
    const vip = this.#pick(VIPS);
    const paths = ['/apps', '/apps/', app, instance, `/instances/${id}`];
    return request('GET', this.#pick([...paths, `/vips/${vip}`, `/svips/${vip}`]));
  }

  #drawInstance({ app, id, hasClock }: Target): Element {
    const host = this.#pick(['h1', 'h2.example.org', '10.0.0.9']);
    const port = (numbers: readonly number[]) => ({
      $: this.#pick(numbers),
      '@enabled': this.#pick(['true', 'false']),
    });
    const vips = () => this.#maybe(this.#pick([...VIPS, 'shop,front']));
    const keys = METADATA_KEYS.filter(() => this.#random.below(3) === 0);
    return {
      instanceId: id,
      hostName: host,
      app: this.#pick([app, app.toLowerCase()]),
      ipAddr: this.#pick(['10.0.0.1', '10.0.0.2', 'fd00::1']),
      status: this.#maybe(this.#pick(STATUSES)),
      overriddenStatus: this.#maybe(this.#random.below(8) === 0 ? 'OUT_OF_SERVICE' : 'UNKNOWN'),
      port: port([80, 8080]),
      securePort: this.#maybe(port([443, 8443])),
      countryId: this.#maybe(this.#pick([1, 2])),
      dataCenterInfo: this.#pick([MY_OWN, MY_OWN, AMAZON]),
      leaseInfo: this.#maybe({
        renewalIntervalInSecs: this.#pick([0, 5, 30]),
        durationInSecs: this.#pick([0, 300, 10_000]),
      }),
      metadata: this.#maybe(
        Object.fromEntries(keys.map((key) => [key, this.#pick(METADATA_VALUES)])),
      ),
      sid: this.#maybe('na'),
      appGroupName: this.#maybe('Shop'),
      asgName: this.#maybe('web-v1'),
      homePageUrl: this.#maybe(`http://${host}/`),
      statusPageUrl: this.#maybe(`http://${host}/info?a=1&b=2`),
      healthCheckUrl: this.#maybe(`http://${host}/health`),
      secureHealthCheckUrl: this.#maybe(`https://${host}/health`),
      vipAddress: vips(),
      secureVipAddress: vips(),
      lastDirtyTimestamp: hasClock ? this.#pick([++this.#clockMs, `${this.#clockMs}`]) : undefined,
    };
  }

  #pick<T>(values: readonly T[]): T {
    return values[this.#random.below(values.length)]!;
  }

  #maybe<T>(value: T): T | undefined {
    return this.#random.below(3) === 0 ? undefined : value;
  }
}
