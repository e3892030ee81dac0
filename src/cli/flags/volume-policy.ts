/** `--volume-policy` of a service, and `--keep` of a backup target. */
import { compact } from '../../base/compact.ts';
import { parseDurationMs } from '../../model/quantities.ts';
import {
  captureModes,
  DEFAULT_CAPTURE,
  type Retention,
  type VolumePolicy,
} from '../../model/volumes/policy.ts';
import { retentionRules } from '../../model/volumes/retention.ts';
import { UsageError } from '../command.ts';
import { commaPairs, type FlagReader, splitPairs, unwrap } from './values.ts';

const FLAG = 'volume-policy';
const OPTIONS = ['source', 'backup', 'exclude', 'capture', 'max-pause'];

export function parseRetention(flag: string, text: string): Retention {
  const counts = Array.from(commaPairs(flag, text), ([rule, count]) => {
    if (retentionRules.some((one) => one === rule) && /^\d+$/.test(count))
      return [rule, Number(count)] as const;
    throw new UsageError(
      `--${flag}: invalid value "${text}"; example: daily=7,weekly=4; the rules are ${retentionRules.join(', ')}`,
    );
  });
  return Object.fromEntries(counts);
}

/** Each flag changes only the options that it names. */
export function volumePoliciesOf(
  flags: FlagReader,
  before: readonly VolumePolicy[] | undefined,
): readonly VolumePolicy[] | undefined {
  if (flags.list(FLAG).length === 0) return before;
  const policies = new Map(before?.map((one) => [one.source, one]));
  for (const text of flags.list(FLAG)) {
    const pairs = commaPairs(FLAG, text);
    const source = pairs.get('source') ?? '';
    if (source === '' || pairs.size === 1 || pairs.keys().some((key) => !OPTIONS.includes(key)))
      throw new UsageError(
        `--${FLAG}: invalid value "${text}"; example: source=cache,backup=false; the options are ${OPTIONS.join(', ')}`,
      );
    policies.set(source, withCapture(withBackup(policies.get(source) ?? { source }, text), pairs));
  }
  return [...policies.values()];
}

function withBackup(policy: VolumePolicy, text: string): VolumePolicy {
  const paths = splitPairs(text).flatMap(([key, value]) => (key === 'exclude' ? value : []));
  const wanted = commaPairs(FLAG, text).get('backup');
  if (wanted === undefined && paths.length === 0) return policy;
  const { backup, noBackup: _earlier, ...rest } = policy;
  if (wanted === 'false' && paths.length === 0) return { ...rest, noBackup: true };
  if ((wanted ?? 'true') !== 'true')
    throw new UsageError(`--${FLAG}: backup must be true, or false without exclude`);
  const exclude = paths.length === 0 ? backup?.exclude : paths.filter((path) => path !== '');
  return { ...rest, backup: compact({ ...backup, exclude: exclude?.length ? exclude : undefined }) };
}

function withCapture(policy: VolumePolicy, pairs: ReadonlyMap<string, string>): VolumePolicy {
  const [name, pause] = [pairs.get('capture'), pairs.get('max-pause')];
  if ((name ?? pause) === undefined) return policy;
  const { capture = DEFAULT_CAPTURE } = policy;
  const mode = captureModes.find((one) => one === (name ?? capture.mode));
  if (mode === undefined)
    throw new UsageError(`--${FLAG}: capture must be one of ${captureModes.join(', ')}`);
  const maxPauseMs = pause === undefined ? capture.maxPauseMs : unwrap(FLAG, parseDurationMs(pause));
  return { ...policy, capture: { mode, maxPauseMs } };
}
