/** A server must never receive part of a streamed body as if it were the whole. */
import { expect, test } from 'vitest';
import { StreamBody } from '../../../src/client/integrations/http/stream-body.js';

test('an upload that is in progress fails when its request has failed', async () => {
  const body = new StreamBody(new ReadableStream());
  const read = body.open().getReader().read();
  body.cancel(new Error('unexpected redirect'));
  await expect(read).rejects.toThrow('cancelled');
});
