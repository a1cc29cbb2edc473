/** Tests what the web UI shows of other regions in a browser, against real clusters. */
import { expect, test } from 'vitest';
import { TestRegion } from '../../support/regions/region.js';
import {
  findAccessibilityViolations,
  measureHorizontalOverflow,
  NARROW_VIEWPORT,
} from '../../support/ui/browser.js';
import { useUiFixture } from '../../support/ui/fixture.js';

const uiFixture = useUiFixture();

test('a failover and a broken link show on the overview, the service and the cluster', async () => {
  const { client, open } = uiFixture();
  const west = await TestRegion.start('west');
  await west.add('web', 'w1');
  const link = { endpoints: [west.listeners.grpc], services: ['web'] };
  for (const region of ['west', 'south']) await client.admin.addRegion(region, link);
  await client.admin.setService('web', { fields: { regions: 'dc1,west' } });

  for (const [route, text] of [
    ['', 'failed over to another region'],
    ['services/web', 'Calls go to region west'],
    ['cluster', 'It receives the calls to web'],
  ] as const) {
    const { page } = await open(route);
    await page.getByText(text).first().waitFor();
    await page.getByText('is region west, not south').first().waitFor();
    expect(await findAccessibilityViolations(page)).toEqual([]);
    await page.setViewportSize(NARROW_VIEWPORT);
    expect(await measureHorizontalOverflow(page)).toBe(0);
  }
});
