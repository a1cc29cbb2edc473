/**
 * Checks that the Kubernetes pod for disaster recovery uses the same volume, user and image as the
 * members.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { VERSION } from '../../../src/gen/version.js';

const read = (name: string): string =>
  readFileSync(new URL(`../../../cluster/kubernetes/${name}`, import.meta.url), 'utf8');

test('the recovery pod has the volume, mount path, image and security context of the first StatefulSet member', () => {
  const { spec } = parse(read('disk.yaml'));
  const set = parseAllDocuments(read('base/members.yaml'))
    .map((document) => document.toJS())
    .find(({ kind }) => kind === 'StatefulSet');
  const { metadata } = set.spec.volumeClaimTemplates[0];
  expect(spec.volumes[0].persistentVolumeClaim.claimName).toBe(
    `${metadata.name}-${set.metadata.name}-0`,
  );
  const member = set.spec.template.spec;
  const [{ mountPath }] = member.containers[0].volumeMounts;
  const [container] = spec.containers;
  expect(container.volumeMounts).toEqual([{ name: 'data', mountPath }]);
  expect(container.image).toBe(`rollcall:${VERSION}`);
  expect(spec.securityContext).toEqual(member.securityContext);
  expect(container.securityContext).toEqual(member.containers[0].securityContext);
});
