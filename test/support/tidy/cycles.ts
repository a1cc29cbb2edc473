/**
 * Detects direct and indirect import cycles. Type-only imports count too, because a reader of one
 * file in a cycle still has to read them all. Biome's `noImportCycles` misses cycles through
 * `import('./a.js').Type`, and its project scan adds about 3 s of CPU time to `npm test`.
 */
import { resolveImport } from './rules.js';
import { findImports } from './source.js';

interface Visit {
  readonly index: number;
  /**
   * Tarjan's lowlink: the lowest visit index reachable from this file among files that are still on
   * the stack.
   */
  lowLink: number;
  isOnStack: boolean;
}

/**
 * Returns one message for each import cycle, listing its files. Uses Tarjan's strongly connected
 * components algorithm.
 */
export function findImportCycles(files: ReadonlyMap<string, string>): string[] {
  const visits = new Map<string, Visit>();
  const stack: string[] = [];
  const violations: string[] = [];
  const visit = (path: string): Visit => {
    const current: Visit = { index: visits.size, lowLink: visits.size, isOnStack: true };
    visits.set(path, current);
    stack.push(path);
    for (const { specifier } of findImports(files.get(path)!)) {
      const target = resolveImport(files, path, specifier);
      if (target === undefined) continue;
      const targetVisit = visits.get(target) ?? visit(target);
      if (targetVisit.isOnStack) current.lowLink = Math.min(current.lowLink, targetVisit.lowLink);
    }
    if (current.lowLink === current.index) {
      const component = stack.splice(stack.indexOf(path));
      for (const member of component) visits.get(member)!.isOnStack = false;
      if (component.length > 1)
        violations.push(`import each other: ${component.sort().join(', ')}`);
    }
    return current;
  };
  for (const path of files.keys()) if (!visits.has(path)) visit(path);
  return violations;
}
