/** Tests that the CLI selects its hint from the error that a member returns. */
import { describe, expect, it } from 'vitest';
import { CAUSES, describeFailure } from '../../../src/cli/errors.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const ENDPOINT = '127.0.0.1:8655';

describe('CLI error hints', () => {
  it('the CLI shows the expired-token hint when the member returns the reason TOKEN_EXPIRED', async () => {
    await using cluster = await startTestCluster({ members: 1 });
    const { access } = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS }).admin;
    const token = await access.createToken('old', { roles: ['caller'], ttlMs: 1 });
    await using client = connect(cluster.endpoints, { token, failFast: true });
    const request = () => client.services().catch((error: unknown) => error);
    await expect.poll(request).toMatchObject({ code: 'UNAUTHENTICATED', reason: 'TOKEN_EXPIRED' });
    expect(describeFailure(await request(), ENDPOINT).hint).toBe(CAUSES.tokenExpired.hint);
  });
});
