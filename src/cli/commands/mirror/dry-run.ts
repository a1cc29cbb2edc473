/** `rollcall mirror --dry-run`: reads the source once, and does not connect to the cluster. */
import { count } from '../../../format/units.js';
import { Failure } from '../../errors.js';
import { printText } from '../../output.js';
import { InstanceCopier } from './reconcile-plan.js';
import type { MirrorSource } from './source-interface.js';

export async function printDryRun(source: MirrorSource, tag: string): Promise<void> {
  const controller = new AbortController();
  try {
    for await (const read of source.watch(controller.signal)) {
      const list = read();
      const { specs, unusable } = new InstanceCopier(tag).copy(list);
      const gaps = [...unusable, ...((await source.listGaps?.(controller.signal)) ?? [])];
      const total = count(specs.size, 'instance');
      printText(`would mirror ${total} from ${source.name}, read as ${list.identity}`);
      if (gaps.length > 0) printText('will not carry over:');
      for (const gap of gaps) printText(`  ${gap}`);
      return;
    }
  } catch (error) {
    throw new Failure(
      `cannot read ${source.name}: ${(error as Error).message}`,
      "for the source's credentials, see `rollcall mirror --help --all`",
    );
  } finally {
    controller.abort();
  }
}
