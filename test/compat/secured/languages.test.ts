/** Runs the programs of docs/guides/without-sdk.md again, on secured clusters. */
import { describeSecured } from '../../support/docs/cluster.js';

describeSecured('gRPC clients', () => import('../languages/without-sdk.test.js'));
