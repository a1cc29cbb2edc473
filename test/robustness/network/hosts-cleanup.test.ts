/** Tests that nothing on a simulated machine outlives its test. */
import { existsSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../../support/fault-injection/drill.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

test('closing deletes the namespaces, and kills a daemon that a program started', async (context) => {
  skipIfMissing(context, describeMissingNamespaceSupport());
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  hosts.add('web');
  const { messages } = hosts.exec('web', 'sh', '-c', `setsid sleep 60 & printf '{"pid":%s}\\n' $!`);
  const { pid } = await until(() => messages[0], 'the daemon has started');
  const paths = [`/proc/${pid}/ns/net`, `/run/netns/${hosts.getNamespaceName('web')}`];
  expect(paths.filter(existsSync)).toEqual(paths);
  await hosts.close();
  await until(() => !paths.some(existsSync), 'both are gone', 10_000);
});
