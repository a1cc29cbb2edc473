/** Writes a service's settings, which also hold its traffic split and its rollout. */
import type { ServiceSettings } from '../../../model/settings.js';
import type { ServicePageView } from '../../../model/ui-views.js';
import { ApiError, apiPath, sendJson } from '../../data/api-client.js';

/**
 * Replaces the settings, provided that they are still those of `view`. A dialog keeps the view from
 * which it was opened, so it cannot act on a rollout that has advanced or ended since.
 */
export async function writeSettings(
  view: ServicePageView,
  settings: ServiceSettings,
  reason: string,
): Promise<void> {
  const { name } = view.service;
  const body = { ...settings, revision: view.settings.revision };
  try {
    await sendJson('PUT', apiPath(['services', name, 'settings'], { reason }), body);
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== 'BAD_VERSION') throw error;
    const detail = `The settings, split or rollout of ${name} changed after this dialog opened. Cancel, review the current state, and try again.`;
    throw new ApiError(error.code, detail, false);
  }
}
