/**
 * The form for a service's settings, generated from the schema of their fields. It holds only the
 * operator's edits, so all other fields follow changes made elsewhere.
 */
import { validateRolloutChange } from '../../../common/catalog/release-arguments.js';
import { formatVersionTag } from '../../../common/catalog/traffic-split.js';
import type { ReleaseStatus } from '../../../common/model/release.js';
import './settings-form.css';
import { type Signal, useSignal } from '@preact/signals';
import {
  listEditableFields,
  validateSettingsField,
} from '../../../common/codec/balancing-fields.js';
import { validateSettings } from '../../../common/codec/service-settings.js';
import { SERVICE_POLICIES, type ServiceSettings } from '../../../common/model/settings.js';
import type { ServicePageView } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { showConfirmDialog } from '../../components/confirm-dialog.js';
import { Icon } from '../../components/status-icons.js';
import { canAct } from '../../data/view-feed.js';
import { useLeaveWarning } from '../../router.js';
import { updateRelease, updateSettings } from './settings-write.js';

/**
 * Texts by setting name, including the policy and the minimum healthy share. Empty is unset. The
 * form also has `requireRollout`, the approved version, which it saves in the release state.
 */
type Texts = Readonly<Record<string, string>>;

interface Control {
  readonly name: string;
  readonly group: string;
  readonly hint: string;
  readonly fallback?: string;
  readonly choices?: readonly string[] | undefined;
}

const GROUP_TITLES: Readonly<Record<string, string>> = {
  root: 'Load balancing',
  ejection: 'Outlier ejection',
  breaker: 'Circuit breaker of each instance',
  serviceBreaker: 'Circuit breaker of the service',
  limits: 'Concurrency limits',
  retry: 'Retries',
  proxy: 'HTTP proxy of the agents',
  custom: 'Custom fields',
};

const DESCRIPTIONS: Texts = {
  expected: 'instances that should be UP; ',
  suspectTimeoutMs: 'how long a timed-out instance stays a suspect; ',
  minDrainWaitMs: 'the shortest time that a draining server waits for its callers; ',
  failOpen: 'serve instances that fail their checks while too few are healthy; ',
  regions: 'regions that may receive the calls, in order of preference; ',
  regionMinimum: 'healthy instances that a region needs to be preferred; ',
};

const BASIC_CONTROLS: readonly Control[] = [
  {
    name: 'policy',
    group: '',
    hint: 'load balancing policy, unless a caller sets its own',
    choices: SERVICE_POLICIES,
  },
  {
    name: 'minimumHealthy',
    group: '',
    hint: 'percentage of healthy instances below which suspects are served too',
    fallback: '0',
  },
  {
    name: 'requireRollout',
    group: '',
    hint: 'give other versions no traffic until their rollout; the current version, such as version=7',
  },
];

function listControls({ fields }: ServiceSettings): Control[] {
  const customNames = Object.keys(fields).filter((name) => name.startsWith('x-'));
  return [
    ...BASIC_CONTROLS,
    ...listEditableFields().map(({ requirement, ...field }) => {
      return { ...field, hint: (DESCRIPTIONS[field.name] ?? '') + requirement };
    }),
    ...customNames.map((name) => ({ name, group: 'custom', hint: 'any text' })),
  ];
}

function toTexts({ policy, minimumHealthy, fields }: ServiceSettings): Texts {
  return { ...fields, policy, minimumHealthy: minimumHealthy === 0 ? '' : String(minimumHealthy) };
}

function formatApproved({ approved }: ReleaseStatus): string {
  return approved ? formatVersionTag(approved) : '';
}

function readTexts({ settings, release }: ServicePageView): Texts {
  return { ...toTexts(settings), requireRollout: formatApproved(release) };
}

function toRequirement(text: string) {
  return text === '' ? { off: true } : { version: text };
}

function validateChanges(
  { settings }: ServicePageView,
  { requireRollout = '', ...changes }: Texts,
) {
  return (
    validateSettings(applyChanges(settings, changes)) ??
    validateRolloutChange({ action: 'requireRollout', ...toRequirement(requireRollout) })
  );
}

async function saveChanges(view: ServicePageView, texts: Texts, reason: string): Promise<void> {
  const { requireRollout, ...changes } = texts;
  const names = Object.keys(changes);
  if (names.length > 0)
    await updateSettings(view, {
      select: (settings) => names.map((name) => toTexts(settings)[name]),
      change: (settings) => applyChanges(settings, changes),
      reason,
    });
  if (requireRollout === undefined) return;
  const body = { requireRollout: toRequirement(requireRollout) };
  await updateRelease(view, { select: formatApproved, route: 'rollout', body, reason });
}

function applyChanges(settings: ServiceSettings, changes: Texts): ServiceSettings {
  const { policy = '', minimumHealthy, ...fields } = { ...toTexts(settings), ...changes };
  return {
    policy,
    minimumHealthy: Number(minimumHealthy),
    fields: Object.fromEntries(Object.entries(fields).filter(([name]) => changes[name] !== '')),
  };
}

export function SettingsForm({ view }: { readonly view: ServicePageView }) {
  const edits = useSignal<Texts>({});
  const current = readTexts(view);
  const changes = Object.fromEntries(
    Object.entries(edits.value).filter(([name, text]) => text !== (current[name] ?? '')),
  );
  const hasChanges = Object.keys(changes).length > 0;
  useLeaveWarning(hasChanges ? `Discard the unsaved settings of ${view.service.name}?` : undefined);
  const error = hasChanges ? validateChanges(view, changes) : undefined;
  const discard = () => {
    edits.value = {};
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    confirmChanges(view, changes, discard);
  };
  const mayOperate = view.frame.may.operate;
  const groups = Map.groupBy(listControls(view.settings), ({ group }) => group);
  return (
    <form class="settings-form" onSubmit={submit}>
      <p class="faint">
        These settings apply to all callers. An empty field uses the default.
        {!mayOperate && ' You may not change them.'}
      </p>
      {[...groups].map(([group, controls]) => {
        const inputs = (
          <fieldset key={group} disabled={!mayOperate}>
            {controls.map((control) => (
              <Setting key={control.name} control={control} current={current} edits={edits} />
            ))}
          </fieldset>
        );
        if (group === '') return inputs;
        const setCount = controls.filter(({ name }) => name in current).length;
        return (
          <details key={group}>
            <summary>
              {GROUP_TITLES[group] ?? group} {setCount > 0 && <b>{setCount} set</b>}
            </summary>
            {inputs}
          </details>
        );
      })}
      {mayOperate && <FormButtons hasChanges={hasChanges} error={error} onDiscard={discard} />}
    </form>
  );
}

interface FormButtonsProps {
  readonly hasChanges: boolean;
  readonly error: string | undefined;
  readonly onDiscard: () => void;
}

function FormButtons({ hasChanges, error, onDiscard }: FormButtonsProps) {
  return (
    <div class={`buttons ${hasChanges ? 'pending' : ''}`}>
      {error !== undefined && (
        <p class="error" role="alert">
          <Icon name="risk" />
          {error}
        </p>
      )}
      <button type="button" disabled={!hasChanges} onClick={onDiscard}>
        Discard
      </button>
      <button type="submit" class="main" disabled={!hasChanges || !!error || !canAct.value}>
        Review and save
      </button>
    </div>
  );
}

interface SettingProps {
  readonly control: Control;
  readonly current: Texts;
  readonly edits: Signal<Texts>;
}

function Setting({ control, current, edits }: SettingProps) {
  const { name, hint, fallback, choices } = control;
  const id = `setting-${encodeURIComponent(name)}`;
  const value = edits.value[name] ?? current[name] ?? '';
  const isField = !BASIC_CONTROLS.includes(control);
  const props = {
    id,
    value,
    'aria-describedby': `${id}-hint`,
    'aria-invalid': isField && value !== '' && validateSettingsField(name, value) !== undefined,
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) => {
      edits.value = { ...edits.value, [name]: currentTarget.value };
    },
  };
  return (
    <div>
      <label for={id}>{name}</label>
      {choices === undefined ? (
        <input {...props} autocomplete="off" placeholder={fallback && `default: ${fallback}`} />
      ) : (
        <select {...props}>
          {['', ...choices].map((choice) => (
            <option key={choice} value={choice}>
              {choice || 'default'}
            </option>
          ))}
        </select>
      )}
      <p id={`${id}-hint`}>{hint}</p>
    </div>
  );
}

function toFlags([name, text]: readonly [string, string]): string[] {
  if (name === 'policy') return ['--policy', text];
  if (name === 'minimumHealthy') return ['--minimum-healthy', text || '0'];
  if (name === 'requireRollout') return ['--require-rollout', text || 'off'];
  return text === '' ? ['--unset', name] : ['--field', `${name}=${text}`];
}

function confirmChanges(view: ServicePageView, changes: Texts, onSaved: () => void): void {
  const { name } = view.service;
  const current = readTexts(view);
  const entries = Object.entries(changes);
  showConfirmDialog({
    title: `Change the settings of ${name}`,
    body: (
      <ul>
        {entries.map(([setting, text]) => (
          <li key={setting}>
            <code>{setting}</code>: from {current[setting] || 'default'} to{' '}
            <b>{text || 'default'}</b>
          </li>
        ))}
      </ul>
    ),
    command: ({ reason }) =>
      formatCommand(['services', 'set', name, ...entries.flatMap(toFlags)], { reason }),
    button: 'Save',
    execute: async ({ reason }) => {
      await saveChanges(view, changes, reason);
      onSaved();
      return { text: `The settings of ${name} were saved.` };
    },
  });
}
