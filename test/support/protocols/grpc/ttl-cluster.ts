/**
 * A cluster of three members, with a gRPC client for each, for the tests of `Catalog.RegisterTtl`.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll } from 'vitest';
import type { Method, Outgoing } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { startTestCluster, type TestCluster } from '../../clusters/in-process.js';
import { until } from '../../fault-injection/drill.js';
import { callOn } from './harness.js';

const { Catalog } = services;
export const TTL_MS = 2_000;
export const WEB = { service: 'web', id: 'a', address: '10.0.0.1', port: 80, ttlMs: TTL_MS };
/**
 * A registration that does not expire during a test. Members keep serving instances that time out
 * together, so only the instances under test may expire.
 */
export const LONG_TTL_WEB = { ...WEB, ttlMs: 600_000 };

/** Starts the cluster before the tests of a file and closes it after them. */
export function useTtlCluster() {
  let cluster: TestCluster;
  const callers: Client[] = [];
  beforeAll(async () => {
    cluster = await startTestCluster();
    callers.push(
      ...cluster.endpoints.map((endpoint) => new Client(endpoint, credentials.createInsecure())),
    );
  });
  afterAll(async () => {
    for (const caller of callers) caller.close();
    await cluster.close();
  });

  let nextMember = 0;
  /** Calls the members in round-robin order. */
  function call<Req, Res>(method: Method<Req, Res>, message: Outgoing<Req>): Promise<Res> {
    return callOn(callers[nextMember++ % callers.length]!, method, message);
  }

  const listInstances = async (service: string) =>
    (await call(Catalog.Instances, { service })).instances;

  function waitForDeparture(service: string) {
    const getLastDeparture = async () =>
      (await call(Catalog.Departures, { service })).departures.at(-1);
    return until(getLastDeparture, `an instance of ${service} to depart`);
  }

  return { cluster: () => cluster, callers, call, listInstances, waitForDeparture };
}
