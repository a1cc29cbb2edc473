/**
 * Splits the declarations of an API report into facts, so that an addition only adds facts and an
 * incompatible change removes one. Each member, parameter and alternative of a union is a fact.
 */
import { requireTool } from './tools.mjs';

/** Matches the types that programs construct, for which a new required member is a break. */
const INPUT_TYPE = /(Options|Input|Like)$/;

/**
 * Returns `[name, detail]` pairs. The name is that of a declaration or of its member, such as
 * `Client.register`.
 */
export function listTypeFacts(report) {
  const ts = requireTool('typescript');
  const code = report.slice(report.indexOf('```ts') + '```ts'.length, report.lastIndexOf('```'));
  const file = ts.createSourceFile('report.d.ts', code, ts.ScriptTarget.Latest, true);
  const facts = [];
  const add = (path, detail) => {
    const [name, inner] = [path.slice(0, 2).join('.'), path.slice(2).join('.')];
    facts.push([name, `${inner} ${detail}`.trim()]);
  };
  const getName = (node) => toText(node.name) || ts.SyntaxKind[node.kind];

  function addType(path, type, isInput) {
    if (type === undefined) return;
    if (ts.isParenthesizedTypeNode(type)) addType(path, type.type, isInput);
    else if (ts.isUnionTypeNode(type) || ts.isIntersectionTypeNode(type))
      for (const part of type.types) addType(path, part, isInput);
    else if (ts.isTypeLiteralNode(type)) addMembers(path, type.members, isInput);
    else if (ts.isFunctionTypeNode(type)) addSignature(path, type);
    else if (ts.isTupleTypeNode(type))
      for (const element of type.elements) add(path, `lists ${toText(element)}`);
    else if (ts.isTypeOperatorNode(type) && ts.isTupleTypeNode(type.type))
      addType(path, type.type, isInput);
    else if (ts.isTypeReferenceNode(type) && type.typeArguments)
      for (const [i, argument] of type.typeArguments.entries())
        addType(
          [...path, ...(path.length < 2 ? [''] : []), `${toText(type.typeName)}<${i}>`],
          argument,
          isInput,
        );
    else add(path, `is ${toText(type)}`);
  }

  function addSignature(path, { parameters, type }) {
    const inner = path.length < 2 ? [...path, ''] : path;
    const required = parameters.filter((it) => !it.questionToken && !it.dotDotDotToken);
    for (let count = required.length; count <= parameters.length; count++)
      add(path, `takes ${count} arguments`);
    for (const [i, parameter] of parameters.entries())
      addType([...inner, `argument ${i + 1}`], parameter.type, true);
    addType([...inner, 'result'], type, false);
  }

  function addMembers(path, members, isInput) {
    const required = members.filter((member) => !member.questionToken).map(getName);
    if (isInput) add(path, `requires {${required.sort().join(', ')}}`);
    for (const member of members) {
      const memberPath = [...path, getName(member)];
      if (!isInput && !member.questionToken) add(memberPath, 'is present');
      if (member.parameters) addSignature(memberPath, member);
      else addType(memberPath, member.type, isInput);
    }
  }

  for (const statement of file.statements) {
    if (ts.isImportDeclaration(statement)) continue;
    if (ts.isExportDeclaration(statement)) {
      for (const element of statement.exportClause.elements) add([getName(element)], 'is exported');
      continue;
    }
    for (const declaration of statement.declarationList?.declarations ?? [statement]) {
      const path = [getName(declaration)];
      const isInput = INPUT_TYPE.test(path[0]);
      if (/^export /.test(toText(statement))) add(path, 'is exported');
      for (const clause of declaration.heritageClauses ?? [])
        for (const base of clause.types) add(path, `extends ${toText(base)}`);
      if (declaration.members) addMembers(path, declaration.members, isInput);
      else if (declaration.parameters) addSignature(path, declaration);
      else addType(path, declaration.type, isInput);
    }
  }
  return facts.map(([name, detail]) => [name.replace(/\.$/, ''), detail]);
}

/** API Extractor appends a number to a name that occurs twice, and that number is not stable. */
function toText(node) {
  const text = node?.getText() ?? '';
  return text
    .replace(/\/\/.*/g, '')
    .replace(/\s+/g, ' ')
    .replace(/(?<=[a-z])_\d+\b/g, '');
}
