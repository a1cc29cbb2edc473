/**
 * Rewrites what a build of cluster version 12 has read into the names of today's SDK. It shares no
 * code with the conversion that it checks.
 */
import { expect } from 'vitest';

/** The fields that version 12 did not have, and that the conversion derives. */
const DERIVED = { revision: expect.any(Number), version: expect.any(Number) };

function renameSettings({ fields: oldFields, ...settings }) {
  const entries = Object.entries<string>(oldFields);
  const isRelease = ([name]) => /^(split\.|rollout$|requireRollout$)/.test(name);
  const fields = Object.fromEntries(entries.filter((entry) => !isRelease(entry)));
  if (fields.failover === 'place')
    Object.assign(fields, { failover: 'oldest', 'retry.maxAttempts': '3' });
  const toVersion = (text: string) => ({ tag: text.split('=')[0], value: text.split('=')[1] });
  const { baseline: _, ...rollout } = JSON.parse(oldFields.rollout ?? '{}');
  const release = {
    ...DERIVED,
    ...(oldFields.requireRollout && { approved: toVersion(oldFields.requireRollout) }),
    ...(oldFields.rollout && { rollout }),
    ...(oldFields['split.tag'] && {
      split: {
        ...toVersion(oldFields['split.tag']),
        weight: Number(oldFields['split.weight']),
        seed: oldFields['split.seed'],
        oldValues: JSON.parse(oldFields['split.old']),
      },
    }),
  };
  return { settings: { ...settings, fields }, release };
}

export function renameVersion12(expected) {
  for (const namespace of Object.values<Record<string, never>>(expected.cluster.namespaces)) {
    for (const service of Object.values<{ settings: never }>(namespace.services!))
      Object.assign(service, renameSettings(service.settings));
    for (const override of namespace.overrides! as { action: string }[])
      if (override.action === 'deregister') override.action = 'block';
    for (const rule of namespace.rules! as Record<string, string>[])
      rule.signInPrompt = rule.kind === 'issuer' && rule.name === 'logged' ? 'consent' : '';
  }
  for (const view of Object.values<{ settings: never }>(expected.views)) {
    const { settings, release } = renameSettings(view.settings);
    // The SDK, unlike the admin API, returns a rollout with its baseline.
    if (release.rollout) release.rollout.baseline = expect.any(Object);
    Object.assign(view, { settings: { ...settings, release } });
  }
  return expected;
}
