/** Schemas of the parameters and headers that several routes share. */
import type { JsonSchema } from '../../../common/rpc/proto-json.js';

export const stringParam = (description: string): JsonSchema => ({ type: 'string', description });
export const booleanParam = (description: string): JsonSchema => ({ type: 'boolean', description });
export const stringListParam = (description: string): JsonSchema => ({
  type: 'array',
  items: { type: 'string' },
  description,
});
export const integerParam = (description: string): JsonSchema => ({
  type: 'integer',
  minimum: 0,
  maximum: Number.MAX_SAFE_INTEGER,
  description,
});

export const WATCH_PARAMETERS = {
  watch: booleanParam('stream server-sent events, like accept: text/event-stream'),
  heartbeatIntervalMs: integerParam('with watch: send a `heartbeat` event at this interval'),
};
const LAST_ID = stringParam('id of the last event received; the stream resumes after it');
export const RESUME_HEADERS = {
  'last-event-id': LAST_ID,
  'if-none-match': stringParam('etag of your cached response'),
};
export const EVENT_STREAM_MEDIA = ['text/event-stream'];
