/**
 * Checks that the Kubernetes pod for disaster recovery uses the same volume, user and image as the
 * members.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { VERSION } from '../../../src/common/gen/version.js';

const readManifest = (name: string): string =>
  readFileSync(new URL(`../../../cluster/kubernetes/${name}`, import.meta.url), 'utf8');

test('the recovery pod has the volume, mount path, image and security context of the first StatefulSet member', () => {
  const { spec } = parse(readManifest('disk.yaml'));
  const statefulSet = parseAllDocuments(readManifest('base/members.yaml'))
    .map((document) => document.toJS())
    .find(({ kind }) => kind === 'StatefulSet');
  const { metadata } = statefulSet.spec.volumeClaimTemplates[0];
  expect(spec.volumes[0].persistentVolumeClaim.claimName).toBe(
    `${metadata.name}-${statefulSet.metadata.name}-0`,
  );
  const memberPodSpec = statefulSet.spec.template.spec;
  const [{ mountPath }] = memberPodSpec.containers[0].volumeMounts;
  const [container] = spec.containers;
  expect(container.volumeMounts).toEqual([{ name: 'data', mountPath }]);
  expect(container.image).toBe(`rollcall:${VERSION}`);
  expect(spec.securityContext).toEqual(memberPodSpec.securityContext);
  expect(container.securityContext).toEqual(memberPodSpec.containers[0].securityContext);
});
