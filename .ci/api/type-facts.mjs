/**
 * Splits the declarations of an API report into facts, so that an addition only adds facts and an
 * incompatible change removes one. Each member, parameter and alternative of a union is a fact.
 */
import { requireTool } from './tools.mjs';

const ts = requireTool('typescript');

/**
 * Yields `[name, detail]` pairs. The name is that of a declaration or of its member, such as
 * `Client.register`.
 */
export function* listTypeFacts(report) {
  const code = report.slice(report.indexOf('```ts') + '```ts'.length, report.lastIndexOf('```'));
  const file = ts.createSourceFile('report.d.ts', code, ts.ScriptTarget.Latest, true);
  const inputs = listInputTypes(file);
  for (const statement of file.statements) {
    if (ts.isImportDeclaration(statement)) continue;
    if (ts.isExportDeclaration(statement)) {
      for (const element of statement.exportClause.elements)
        yield toFact([getName(element)], 'is exported');
      continue;
    }
    for (const declaration of statement.declarationList?.declarations ?? [statement]) {
      const path = [getName(declaration)];
      const isInput = inputs.has(path[0]);
      if (/^export /.test(toText(statement))) yield toFact(path, 'is exported');
      for (const clause of declaration.heritageClauses ?? [])
        for (const base of clause.types) yield toFact(path, `extends ${toText(base)}`);
      if (declaration.members) yield* listFactsOfMembers(path, declaration.members, isInput);
      else if (declaration.parameters) yield* listFactsOfSignature(path, declaration);
      else yield* listFactsOfType(path, declaration.type, isInput);
    }
  }
}

/** Returns the names of the types that programs construct: functions take them, and return none. */
function listInputTypes(file) {
  const [taken, returned] = [new Set(), new Set()];
  const visit = (node, names) => {
    if (ts.isTypeReferenceNode(node)) names?.add(toText(node.typeName));
    ts.forEachChild(node, (child) => {
      // A program receives the arguments of its own callbacks.
      const isCallback = ts.isFunctionTypeNode(node);
      if (ts.isParameter(child)) visit(child, isCallback ? returned : taken);
      else visit(child, node.parameters && !isCallback ? returned : names);
    });
  };
  visit(file, undefined);
  const options = file.statements.map(getName).filter((name) => name.endsWith('Options'));
  return new Set([...options, ...[...taken].filter((name) => !returned.has(name))]);
}

/** Programs must handle a result that can be absent, so only an input may gain that alternative. */
function* listFactsOfValue(path, type, isInput) {
  if (type === undefined) return;
  const parts = ts.isUnionTypeNode(type) ? type.types.map(toText) : [];
  if (!isInput && !parts.includes('undefined') && !parts.includes('null'))
    yield toFact(path, 'is defined');
  yield* listFactsOfType(path, type, isInput);
}

function* listFactsOfType(path, type, isInput) {
  if (type === undefined) return;
  if (ts.isParenthesizedTypeNode(type)) yield* listFactsOfType(path, type.type, isInput);
  else if (ts.isUnionTypeNode(type) || ts.isIntersectionTypeNode(type))
    for (const part of type.types) yield* listFactsOfType(path, part, isInput);
  else if (ts.isTypeLiteralNode(type)) yield* listFactsOfMembers(path, type.members, isInput);
  else if (ts.isFunctionTypeNode(type)) yield* listFactsOfSignature(path, type);
  else if (ts.isTupleTypeNode(type))
    for (const element of type.elements) yield toFact(path, `lists ${toText(element)}`);
  else if (ts.isTypeOperatorNode(type) && ts.isTupleTypeNode(type.type))
    yield* listFactsOfType(path, type.type, isInput);
  else if (ts.isTypeReferenceNode(type) && type.typeArguments)
    for (const [i, argument] of type.typeArguments.entries())
      yield* listFactsOfValue(
        [...path, ...(path.length < 2 ? [''] : []), `${toText(type.typeName)}<${i}>`],
        argument,
        isInput,
      );
  else yield toFact(path, `is ${toText(type)}`);
}

function* listFactsOfSignature(path, { parameters, type }) {
  const inner = path.length < 2 ? [...path, ''] : path;
  const required = parameters.filter((it) => !it.questionToken && !it.dotDotDotToken);
  for (let count = required.length; count <= parameters.length; count++)
    yield toFact(path, `takes ${count} arguments`);
  for (const [i, parameter] of parameters.entries())
    yield* listFactsOfType([...inner, `argument ${i + 1}`], parameter.type, true);
  yield* listFactsOfValue([...inner, 'result'], type, false);
}

function* listFactsOfMembers(path, members, isInput) {
  const required = members.filter((member) => !member.questionToken).map(getName);
  if (isInput) yield toFact(path, `requires {${required.sort().join(', ')}}`);
  for (const member of members) {
    const memberPath = [...path, getName(member)];
    if (!isInput && !member.questionToken && member.parameters)
      yield toFact(memberPath, 'is defined');
    if (member.parameters) yield* listFactsOfSignature(memberPath, member);
    else if (member.questionToken) yield* listFactsOfType(memberPath, member.type, isInput);
    else yield* listFactsOfValue(memberPath, member.type, isInput);
  }
}

function toFact(path, detail) {
  const name = path.slice(0, 2).join('.').replace(/\.$/, '');
  return [name, `${path.slice(2).join('.')} ${detail}`.trim()];
}

const getName = (node) => toText(node.name) || ts.SyntaxKind[node.kind];

/** API Extractor appends a number to a name that occurs twice, and that number is not stable. */
function toText(node) {
  const text = node?.getText() ?? '';
  return text
    .replace(/\/\/.*/g, '')
    .replace(/\s+/g, ' ')
    .replace(/(?<=[a-z])_\d+\b/g, '');
}
