/** Follows the output of `programs/primary-writer.mjs`. */
import { fileURLToPath } from 'node:url';
import { until } from '../fault-injection/drill.js';
import type { Program } from './hosts.js';

export const WRITER = fileURLToPath(new URL('../programs/primary-writer.mjs', import.meta.url));
const ROUTES = ['agent-dns', 'member-dns', 'fixed-port', 'sdk'];
const WAIT_MS = 90_000;

/** Waits until each route has had `count` more results with the field. */
export async function untilResults({ messages }: Program, field: 'key' | 'error', count: number) {
  const start = messages.length;
  const hasEnough = (route: string) =>
    messages.slice(start).filter((message) => message.route === route && field in message).length >=
    count;
  await until(
    () => ROUTES.every(hasEnough),
    `${count} results with a ${field} on each route`,
    WAIT_MS,
  );
}
