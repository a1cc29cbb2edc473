/**
 * A single-member cluster shared by all tests of a file, with a client and a runner for CLI
 * commands.
 */
import { afterAll, beforeAll } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import { Processes } from '../system/processes.js';
import { ProcessCluster } from './processes.js';

export interface SingleMemberFixture {
  readonly processes: Processes;
  readonly cluster: ProcessCluster;
  readonly client: Client;
}

/**
 * Registers hooks that start and stop the cluster. The fixture's fields are set before the first
 * test runs.
 */
export function useSingleMemberCluster(): SingleMemberFixture {
  const processes = new Processes();
  const fixture = { processes } as {
    -readonly [Part in keyof SingleMemberFixture]: SingleMemberFixture[Part];
  };
  let closeCluster: () => Promise<void>;
  beforeAll(async () => {
    fixture.cluster = await ProcessCluster.start({
      members: 1,
      onEnd: (close) => (closeCluster = close),
    });
    processes.endpoints = fixture.cluster.endpoints;
    fixture.client = connect(fixture.cluster.endpoints);
  }, 40_000);
  afterAll(async () => {
    await processes.stopAll();
    await fixture.client.close();
    await closeCluster();
  });
  return fixture;
}
