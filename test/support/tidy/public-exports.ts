/**
 * Lists the exports of the package's entry points and checks that each has a doc comment. It works
 * on source text, without the compiler.
 */
import { posix } from 'node:path';

export interface PublicName {
  readonly name: string;
  /** Path of the file that declares the export. */
  readonly path: string;
  readonly isDocumented: boolean;
}

type ReadFile = (path: string) => string;

const NAMED_REEXPORT = /export\s+(?:type\s+)?\{([^}]*)\}\s+from\s+'([^']+)'/g;
const STAR_REEXPORT = /export\s+(?:type\s+)?\*\s+from\s+'([^']+)'/g;
const DECLARATION =
  /^export\s+(?:declare\s+)?(?:abstract\s+)?(?:async\s+)?(?:interface|type|class|function|const)\s+(\w+)/gm;

/** Returns the exports of one entry point, following its re-exports. */
export function listPublicNames(entry: string, read: ReadFile): PublicName[] {
  const source = read(entry);
  const resolveSpecifier = (specifier: string): string =>
    posix.join(posix.dirname(entry), specifier).replace(/\.js$/, '.ts');
  const namedReexports = [...source.matchAll(NAMED_REEXPORT)].flatMap(([, names, specifier]) => {
    const targetExports = listPublicNames(resolveSpecifier(specifier!), read);
    return parseExportList(names!).map(
      (name) =>
        targetExports.find((candidate) => candidate.name === name) ?? {
          name,
          path: entry,
          isDocumented: false,
        },
    );
  });
  const starReexports = [...source.matchAll(STAR_REEXPORT)].flatMap(([, specifier]) =>
    listPublicNames(resolveSpecifier(specifier!), read),
  );
  return [...findDeclaredExports(entry, source), ...namedReexports, ...starReexports];
}

function parseExportList(list: string): string[] {
  const names = list.split(',').map((name) => name.trim().replace(/^type\s+/, ''));
  return names.filter((name) => name !== '').map((name) => name.split(/\s+as\s+/)[0]!);
}

function findDeclaredExports(path: string, source: string): PublicName[] {
  return [...source.matchAll(DECLARATION)].map(({ 1: name, index }) => ({
    name: name!,
    path,
    isDocumented: isDocumentedAt(source, index),
  }));
}

/**
 * Returns true if a doc comment directly precedes `index`. A file's header comment does not count,
 * because it describes the file.
 */
function isDocumentedAt(source: string, index: number): boolean {
  const before = source.slice(0, index).trimEnd();
  if (!before.endsWith('*/')) return false;
  const start = before.lastIndexOf('/**');
  return start > 0 && source.slice(before.length, index).split('\n').length === 2;
}
