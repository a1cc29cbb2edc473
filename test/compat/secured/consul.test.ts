/** Runs the Consul clients again, with the TLS and token settings of docs/compatibility/consul.md. */
import { describeSecured } from '../../support/docs/cluster.js';

describeSecured('Consul clients', () => import('../consul/clients.test.js'));
