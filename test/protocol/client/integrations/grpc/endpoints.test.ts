/**
 * Tests the endpoints that an application's custom load-balancing policy receives, in two versions
 * of grpc-js.
 */
import type { experimental } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  installResolver,
  type ServiceEndpoint,
} from '../../../../../src/client/integrations/grpc/index.js';
import { startTestCluster, type TestCluster } from '../../../../support/clusters/in-process.js';
import {
  createCaller,
  GRPC_JS_VERSIONS,
  type GrpcJs,
  type NamedServer,
  startServer,
} from '../../../../support/integrations/grpc/support.js';
import { WAIT_TIMEOUT_MS } from '../../../../support/runner/timeouts.js';

const POLICY = 'looks_at_endpoints';

/** Registers a round-robin policy that reports each endpoint list that it receives. */
function registerPolicy(
  grpc: GrpcJs,
  onEndpoints: (endpoints: readonly ServiceEndpoint[]) => void,
): void {
  class Config implements experimental.TypedLoadBalancingConfig {
    getLoadBalancerName = () => POLICY;
    toJsonObject = () => ({ [POLICY]: {} });
    static createFromJson = () => new Config();
  }
  class Policy extends grpc.experimental.ChildLoadBalancerHandler {
    override updateAddressList(
      ...args: Parameters<experimental.LoadBalancer['updateAddressList']>
    ) {
      const [endpointsArg, , ...rest] = args;
      const list = endpointsArg.ok ? endpointsArg.value : [];
      onEndpoints(list as unknown as readonly ServiceEndpoint[]);
      const config = grpc.experimental.parseLoadBalancingConfig({ round_robin: {} });
      return super.updateAddressList(endpointsArg, config, ...rest);
    }
  }
  grpc.experimental.registerLoadBalancerType(POLICY, Policy, Config);
}

test('installResolver rejects a grpc-js from before 1.14, and names the version to install', () => {
  const [, grpc] = GRPC_JS_VERSIONS[0]!;
  const { statusOrFromValue: _, ...experimental } = grpc.experimental;
  expect(() => installResolver({} as never, { grpc: { ...grpc, experimental } })).toThrow('1.14');
});

describe.each(GRPC_JS_VERSIONS)('with %s', (_name, grpc) => {
  let cluster: TestCluster;
  let server: NamedServer;

  beforeEach(async () => {
    cluster = await startTestCluster({ members: 1 });
    server = await startServer('a');
  });

  afterEach(async () => {
    await cluster.close();
    await server[Symbol.asyncDispose]();
  });

  test('a custom policy receives one endpoint per instance, with the instance attached, regardless of weight', async () => {
    const client = cluster.connect();
    const target = { address: '127.0.0.1', port: server.port, weight: 300, zone: 'east' };
    await client.register('web', target, { id: 'a' });
    await client.register('web', { ...target, weight: 100, zone: 'west' }, { id: 'b' });
    const endpointLists: (readonly ServiceEndpoint[])[] = [];
    registerPolicy(grpc, (endpoints) => endpointLists.push(endpoints));
    installResolver(client, { grpc });
    const config = JSON.stringify({ loadBalancingConfig: [{ [POLICY]: {} }] });
    const caller = createCaller(grpc, 'rollcall:///web', { 'grpc.service_config': config });
    expect(await caller.fetchServerName({ timeoutMs: WAIT_TIMEOUT_MS })).toBe('a');
    caller[Symbol.dispose]();
    expect(endpointLists.at(-1)).toMatchObject([
      {
        addresses: [{ host: '127.0.0.1', port: server.port }],
        instance: { id: 'a', zone: 'east', weight: 300 },
      },
      { instance: { id: 'b', zone: 'west', weight: 100 } },
    ]);
  });
});
