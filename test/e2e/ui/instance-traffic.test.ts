/** Tests the traffic explanation and the address of an instance in the web UI. */
import { expect, test } from 'vitest';
import { useUiFixture } from '../../support/ui/fixture.js';

const uiFixture = useUiFixture();

test('each row says whether it receives traffic, and its details name the hint', async () => {
  const { client, open } = uiFixture();
  for (const [i, id] of ['a', 'b', 'c'].entries())
    await client.register(
      'web',
      { address: `10.0.0.${i + 1}`, port: 80 },
      { id, weight: id === 'a' ? 1 : 0 },
    );
  await client.admin.drain('web', 'c');
  const { page } = await open('services/web?open=c');
  await page.getByText('It receives traffic.').waitFor();
  await page.getByText('It receives no traffic, because it has weight 0').waitFor();
  expect(await page.locator('.details .traffic code').textContent()).toBe('rollcall undrain web/c');
});

test('an IPv6 address has brackets in the table and in the details', async () => {
  const { client, open } = uiFixture();
  await client.register('six', { address: 'fd00::1', port: 80 }, { id: 'a' });
  const { page } = await open('services/six?open=a');
  await page.locator('.details').waitFor();
  expect(await page.getByText('[fd00::1]:80', { exact: true }).count()).toBe(2);
});
