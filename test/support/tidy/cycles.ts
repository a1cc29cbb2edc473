/**
 * Detects direct and indirect import cycles. Type-only imports count too, because a reader of one
 * file in a cycle still has to read them all.
 */
import { resolveImport } from './rules.js';
import { importsOf } from './source.js';

interface Visit {
  readonly number: number;
  /**
   * Tarjan's lowlink: the lowest visit index reachable from this file among files that are still on
   * the stack.
   */
  lowest: number;
  isOpen: boolean;
}

/**
 * Returns one message for each import cycle, listing its files. Uses Tarjan's strongly connected
 * components algorithm.
 */
export function cycleProblems(files: ReadonlyMap<string, string>): string[] {
  const visits = new Map<string, Visit>();
  const open: string[] = [];
  const problems: string[] = [];
  const visit = (path: string): Visit => {
    const own: Visit = { number: visits.size, lowest: visits.size, isOpen: true };
    visits.set(path, own);
    open.push(path);
    for (const { specifier } of importsOf(files.get(path)!)) {
      const target = resolveImport(files, path, specifier);
      if (target === undefined) continue;
      const there = visits.get(target) ?? visit(target);
      if (there.isOpen) own.lowest = Math.min(own.lowest, there.lowest);
    }
    if (own.lowest === own.number) {
      const circle = open.splice(open.indexOf(path));
      for (const member of circle) visits.get(member)!.isOpen = false;
      if (circle.length > 1) problems.push(`import each other: ${circle.sort().join(', ')}`);
    }
    return own;
  };
  for (const path of files.keys()) if (!visits.has(path)) visit(path);
  return problems;
}
