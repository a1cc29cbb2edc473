/**
 * Tests the web UI's view streams: open browser tabs cost a member very little, and none can make
 * it buffer data that the tab does not read.
 */
import { get, type IncomingMessage } from 'node:http';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { UI_REFRESH_INTERVAL_MS } from '../../../../src/model/limits.js';
import { WAIT_TIMEOUT_MS } from '../../../support/patience.js';
import { HttpHarness } from '../../../support/protocols/http/asking.js';
import { refreshUntil, useFixedRefreshInterval } from '../../../support/protocols/http/views.js';

useFixedRefreshInterval();

let member: HttpHarness;
beforeAll(async () => {
  member = await HttpHarness.start();
});
afterAll(() => member.stop());

/** An open browser tab that is subscribed to a view. */
class Page {
  readonly tags: string[] = [];
  readonly events: string[] = [];
  readonly answer: IncomingMessage;

  private constructor(answer: IncomingMessage) {
    this.answer = answer;
    let text = '';
    answer.on('data', (piece) => {
      text += piece;
      const blocks = text.split('\n\n');
      text = blocks.pop()!;
      for (const block of blocks) {
        const [, event = ''] = /^event: (.*)/m.exec(block) ?? [];
        const [, tag = ''] = /^id: (.*)/m.exec(block) ?? [];
        if (event !== '') this.events.push(event);
        if (tag !== '') this.tags.push(tag);
      }
    });
  }

  static open(view: string): Promise<Page> {
    const headers = { accept: 'text/event-stream' };
    return new Promise((resolve, reject) => {
      get(`${member.base}/ui/views/${view}`, { headers }, (answer) =>
        resolve(new Page(answer)),
      ).once('error', reject);
    });
  }
}

const register = (id: string) =>
  member.put(`/services/web/instances/${id}?ttl=600s`, { port: 8080, address: '10.0.0.1' });

test('all subscribers of a view receive the same updates, at most twice a second', async () => {
  const pages = await Promise.all(Array.from({ length: 20 }, () => Page.open('overview')));
  // The view may change while the tabs are opening, so start comparing once all have the same
  // version.
  await vi.waitFor(() => {
    const latest = new Set(pages.map(({ tags }) => tags.at(-1)));
    expect([latest.size, latest.has(undefined)]).toEqual([1, false]);
    for (const { tags } of pages) tags.splice(0, tags.length - 1);
  }, WAIT_TIMEOUT_MS);
  const beganAt = member.harness.time.nowMs();
  for (let i = 0; i < 60; i++) await register(`i${i}`);
  await refreshUntil(member.harness, async () => {
    expect(pages[0]!.tags.length).toBeGreaterThan(1);
    const { headers } = await fetch(`${member.base}/ui/views/overview`);
    expect(pages.map(({ tags }) => `"${tags.at(-1)}"`)).toEqual(
      pages.map(() => headers.get('etag')),
    );
  });
  const [{ tags }] = pages as [Page];
  const tookMs = member.harness.time.nowMs() - beganAt;
  expect(tags.length).toBeLessThanOrEqual(3 + tookMs / UI_REFRESH_INTERVAL_MS);
  for (const page of pages) {
    expect(page.tags).toEqual(tags);
    page.answer.destroy();
  }
});

test('a conditional request for an unchanged view returns 304', async () => {
  // The view may be refreshed, and change, between the two requests.
  await expect.poll(revalidate).toBe(304);
});

async function revalidate(): Promise<number> {
  const first = await fetch(`${member.base}/ui/views/cluster`);
  const etag = first.headers.get('etag')!;
  await first.text();
  const again = await fetch(`${member.base}/ui/views/cluster`, {
    headers: { 'if-none-match': etag },
  });
  return again.status;
}

test.each([
  ['service?name=a/b', 400],
  ['service?name=nobody', 404],
  ['values?path=x', 400],
  ['services?from=-1', 400],
  ['constructor', 404],
])('rejects the invalid view request %s, both as a plain GET and as a stream', async (view, status) => {
  expect((await fetch(`${member.base}/ui/views/${view}`)).status).toBe(status);
  const headers = { accept: 'text/event-stream' };
  expect((await fetch(`${member.base}/ui/views/${view}`, { headers })).status).toBe(status);
});

test('a member that shuts down tells its open UI streams to reconnect to another member', async () => {
  const page = await Page.open('services');
  await vi.waitFor(() => expect(page.events).toEqual(['view']), WAIT_TIMEOUT_MS);
  const closed = member.stop();
  await vi.waitFor(() => expect(page.events.at(-1)).toBe('going'), WAIT_TIMEOUT_MS);
  await closed;
  member = await HttpHarness.start();
});
