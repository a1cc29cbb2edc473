/**
 * Tests that a wait that times out while no member is reachable reports the connection failure, not
 * that the awaited resource is missing.
 */
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { redact } from '../../support/assertions/redact.js';
import { connect } from '../../support/client/connect.js';
import { freePorts } from '../../support/network/ports.js';

const SHORT_TIMEOUT = { timeoutMs: 400 };

test.each<[string, (client: Client) => Promise<unknown>]>([
  ['a discovery', (client) => client.discover('web').ready(SHORT_TIMEOUT)],
  ['a value', (client) => client.value('/limits').ready(SHORT_TIMEOUT)],
  ['a lock', (client) => client.lock('/locks/jobs').acquire(SHORT_TIMEOUT)],
  ['an election', (client) => client.election('/elections/one').campaign('me', SHORT_TIMEOUT)],
])(
  'waiting for %s times out with the unreachable endpoint as the reason',
  async (_description, wait) => {
    const [port] = await freePorts(1);
    const endpoint = `127.0.0.1:${port}`;
    const client = connect(endpoint);
    onTestFinished(() => client.close());
    const error = (await wait(client).catch((failure: unknown) => failure)) as Error;
    expect(error).toEqual(errorWith('TIMEOUT', endpoint));
    expect(error.cause).toEqual(errorWith('UNAVAILABLE'));
    const reason = error.message.slice(error.message.indexOf(endpoint));
    expect(redact(reason, { endpoint })).toMatchSnapshot();
  },
);
