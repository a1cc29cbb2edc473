/** Writes a service's settings, which also hold its traffic split and its rollout. */
import type { ServiceSettings } from '../../../common/model/settings.js';
import type { ServicePageView } from '../../../common/model/ui-views.js';
import { ApiError, apiPath, request, sendJson } from '../../data/api-client.js';

/** The leader writes at most once per second, so a second conflict is already rare. */
const ATTEMPTS_MAX = 5;

interface SettingsUpdate {
  /** Selects the part of the settings on which the operator's decision rests. */
  readonly select: (settings: ServiceSettings) => unknown;
  readonly change: (settings: ServiceSettings) => ServiceSettings;
  readonly reason: string;
}

/**
 * Changes the latest settings by compare-and-set, provided that their selected part is still that
 * of `view`, from which the dialog was opened. The leader may have rewritten other parts since.
 */
export async function updateSettings(
  view: ServicePageView,
  { select, change, reason }: SettingsUpdate,
): Promise<void> {
  const { name } = view.service;
  const path = ['services', name, 'settings'];
  const shown = JSON.stringify(select(view.settings));
  let { settings } = view;
  for (let i = 0; i < ATTEMPTS_MAX && JSON.stringify(select(settings)) === shown; i++) {
    const body = { ...change(settings), revision: settings.revision };
    try {
      await sendJson('PUT', apiPath(path, { reason }), body);
      return;
    } catch (error) {
      if (!(error instanceof ApiError) || error.code !== 'BAD_VERSION') throw error;
    }
    settings = await (await request(apiPath(path))).json();
  }
  throw createChangedError(`The settings, split or rollout of ${name}`);
}

export function createChangedError(subject: string): ApiError {
  const detail = `${subject} changed after this dialog opened. Cancel, review the current state, and try again.`;
  return new ApiError('BAD_VERSION', detail, false);
}
