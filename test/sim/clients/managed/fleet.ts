/** Fleet of simulated servers with managed instances, whose checks the leader times. */
import type { Fleet, SimCluster } from '../../interfaces.js';
import { createMemberCaller } from '../ttl/member-calls.js';
import { CheckExpiryChecker } from './expiry-checker.js';
import { ManagedServer, SERVICES, type ServerRecord } from './server.js';

export function createManagedFleet(cluster: SimCluster): Fleet {
  const callMember = createMemberCaller(cluster);
  const records: ServerRecord[] = [];
  return {
    name: 'managed',
    paths: ['/services', ...SERVICES.map((service) => `/services/${service}`)],
    checks: [new CheckExpiryChecker(cluster, records)],
    create: (name, random) => {
      const server = new ManagedServer({ cluster, name, random, callMember }, records.length);
      records.push(server.record);
      return server;
    },
  };
}
