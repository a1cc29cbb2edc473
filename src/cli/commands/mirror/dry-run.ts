/** `rollcall mirror --dry-run`: reads the source once, and does not connect to the cluster. */
import { count } from '../../../common/format/units.js';
import { Failure } from '../../errors.js';
import type { Output } from '../../option-parsers.js';
import { printResult } from '../../output.js';
import { InstanceCopier } from './reconcile-plan.js';
import type { MirrorSource } from './source-interface.js';

export async function printDryRun(
  source: MirrorSource,
  tag: string,
  output: Output,
): Promise<void> {
  const controller = new AbortController();
  try {
    for await (const read of source.watch(controller.signal)) {
      const list = read();
      const { specs, unusable } = new InstanceCopier(tag).copy(list);
      const gaps = [...unusable, ...((await source.listGaps?.(controller.signal)) ?? [])];
      const total = count(specs.size, 'instance');
      const summary = { source: source.name, identity: list.identity, instances: specs.size, gaps };
      await printResult(summary, output, [
        `would mirror ${total} from ${source.name}, read as ${list.identity}`,
        ...(gaps.length > 0 ? ['will not carry over:'] : []),
        ...gaps.map((gap) => `  ${gap}`),
      ]);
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
