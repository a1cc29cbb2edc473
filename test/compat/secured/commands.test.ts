/** Runs the short examples of the documents again, on secured clusters. */
import { describeSecured } from '../../support/docs/cluster.js';

describeSecured('short examples', () => import('../../e2e/examples/commands.test.js'));
