/** Tests that a blocking query on one service ignores the changes that its response does not show. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { AgentCatalog } from '../../../src/agent/catalog/agent-catalog.js';
import { CatalogCache } from '../../../src/protocols/api/cache/catalog-cache.js';
import { startAgentApis } from '../../support/agent/apis.js';
import { startMembers } from '../../support/protocols/all-protocols.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const QUERIES = [
  ['consul', '/v1/health/service/NAME?passing'],
  ['consul', '/v1/health/service/NAME?tag=blue'],
  ['consul', '/v1/catalog/service/NAME?filter=ServicePort!=2'],
  ['consul', '/v1/health/checks/NAME?filter=Status==passing'],
  ['http', '/api/v1/services/NAME?state=UP'],
] as const;

test.each([
  ['member', CatalogCache],
  ['agent', AgentCatalog],
] as const)(
  'a query at the %s returns only for an instance that it selects',
  async (target, Catalog) => {
    const member = (await startMembers(1)).listeners[0]!;
    const agent = await startAgentApis([member.grpc]);
    onTestFinished(agent.close);
    using spy = vi.spyOn(Catalog.prototype, 'waitForChange');
    for (const [i, [listener, path]] of QUERIES.entries()) {
      const register = async (Port: number, Status: string, Tags: string[]) => {
        const ID = `s${i}-${Port}`;
        const body = JSON.stringify({
          Name: `s${i}`,
          ID,
          Port,
          Tags,
          Check: { TTL: '5m', Status },
        });
        await fetch(`http://${member.consul}/v1/agent/service/register`, { method: 'PUT', body });
      };
      const getAwaitedIndex = () =>
        spy.mock.calls.findLast(([name, , { waitMs }]) => name === `s${i}` && waitMs > 0)?.[2]
          .after;
      const poll = () => expect.poll(getAwaitedIndex, { timeout: WAIT_TIMEOUT_MS, message: path });
      await register(1, 'passing', ['blue']);
      const url = `http://${{ member, agent: agent.at }[target][listener]}${path.replace('NAME', `s${i}`)}`;
      const first = await fetch(url);
      const index = Number(
        first.headers.get('x-consul-index') ?? JSON.parse(await first.text()).changed,
      );
      const response = fetch(`${url}&${listener === 'http' ? 'after' : 'index'}=${index}&wait=5m`);
      await poll().toBe(index);
      await register(2, 'critical', []);
      await poll().toBeGreaterThan(index);
      await register(3, 'passing', ['blue']);
      expect(await (await response).text(), path).toContain(`s${i}-3`);
    }
  },
);
