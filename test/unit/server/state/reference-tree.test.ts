/**
 * Compares the production tree with a simple reference model over random command sequences,
 * checking every invariant after each step.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { Driver } from '../../../support/state/driver.js';
import { ReferenceTree } from './reference-tree.js';
import { anyScript } from './script-generators.js';

const NO_LIMITS = { limit: 1e6, bytesMax: 1e9 };

it('the tree gives the same outcomes and final state as the reference model for random commands', async () => {
  await fc.assert(
    fc.property(anyScript, (script) => {
      const driver = new Driver();
      const reference = new ReferenceTree();
      for (const { body: generatedBody, asking } of script) {
        const body = withCurrentReapFields(generatedBody, driver);
        const { session = 0, epoch = 0, seq = 0, ackedSeq = 0, identities = [] } = asking;
        const envelope = { session: session as never, epoch, seq, ackedSeq, identities };
        const expected = reference.apply(envelope, body);
        expect([body.kind, driver.executeForCode(body, asking)]).toEqual([body.kind, expected]);
      }
      expect(actualRecords(driver)).toEqual(referenceRecords(reference));
      expect(actualNodes(driver)).toEqual(referenceNodes(reference));
      expect(actualSessions(driver)).toEqual(referenceSessions(reference));
    }),
    { numRuns: propertyRuns(300) },
  );
});

/**
 * Fills most reap commands with the node's current revisions and counters, as the leader would
 * propose them.
 */
function withCurrentReapFields(body: CommandBody, driver: Driver): CommandBody {
  const stat = body.kind === 'reap' ? driver.tree.get(body.path)?.stat : undefined;
  if (body.kind !== 'reap' || stat === undefined || body.createCount === 2) return body;
  const { createRevision, modifyRevision, createCount } = stat;
  return { ...body, createRevision, modifyRevision, createCount };
}

function actualRecords({ tree }: Driver) {
  const departed = ['s', 't'].flatMap((service) => tree.departures(service));
  const audit = tree.audit({ before: asRevision(0), limit: 1000 }).entries.reverse();
  const overrides = tree.overridesPage({ service: '', after: '', limit: 1000 }).overrides;
  return {
    departures: departed.map(({ service, id, reason, actor, address, port, session, revision }) => {
      const hostPort = address === '' ? '' : `${address}:${port}`;
      return { service, id, reason, who: actor, address: hostPort, session, revision };
    }),
    audit: audit.map(({ revision, action, subject }) => [revision, action, subject]),
    overrides: overrides.map(({ id, override }) => [id, override.action, override.revision]),
    suspects: tree.members
      .suspects('/services/t')
      .map(({ row }) => [row.path, row.source, row.revision, String(row.data)])
      .sort(),
    quotas: tree.quotas().map(({ path, limits }) => [path, limits]),
  };
}

function referenceRecords({ departures, audit, overrides, quotas, suspects }: ReferenceTree) {
  return {
    departures: ['s', 't'].flatMap((name) => departures.filter(({ service }) => service === name)),
    audit,
    overrides: [...overrides]
      .sort()
      .map(([key, { action, revision }]) => [key.slice('t/'.length), action, revision]),
    suspects: [...suspects]
      .map(([path, { source, revision, data }]) => [path, source, revision, data])
      .sort(),
    quotas: [...quotas].sort(([a], [b]) => (a < b ? -1 : 1)),
  };
}

function actualNodes(driver: Driver) {
  const { nodes } = driver.tree.subtree('/', NO_LIMITS);
  return nodes
    .map(({ path, data, stat }) => ({
      path,
      data: String(data),
      owner: stat.owner as number,
      kind: stat.kind as string,
      createRevision: stat.createRevision as number,
      modifyRevision: stat.modifyRevision as number,
      childrenRevision: stat.childrenRevision as number,
      version: stat.version,
      createCount: stat.createCount,
      ordinal: stat.ordinal,
      sequence: stat.sequence,
      incarnation: stat.incarnation as number,
      aclVersion: stat.aclVersion,
      acl: driver.acl(path)!,
      childCount: stat.childCount,
    }))
    .sort((a, b) => (a.path < b.path ? -1 : 1));
}

function referenceNodes(reference: ReferenceTree) {
  return [...reference.nodes]
    .map(([path, { address: _, hasTimedOutCheck: __, ...node }]) => ({
      path,
      ...node,
      childCount: reference.childrenOf(path).length,
    }))
    .sort((a, b) => (a.path < b.path ? -1 : 1));
}

function actualSessions(driver: Driver) {
  return [...driver.tree.sessions()]
    .map(({ id, epoch, detached, lastSeq, lastRevision, ephemeralCount }) => ({
      id: id as number,
      epoch,
      detached,
      lastSeq,
      lastRevision: lastRevision as number,
      ephemeralCount,
    }))
    .sort((a, b) => a.id - b.id);
}

function referenceSessions(reference: ReferenceTree) {
  return [...reference.sessions]
    .map(([id, { epoch, detached, lastSeq, lastRevision }]) => ({
      id,
      epoch,
      detached,
      lastSeq,
      lastRevision,
      ephemeralCount: [...reference.nodes.values()].filter((node) => node.owner === id).length,
    }))
    .sort((a, b) => a.id - b.id);
}
