/** Parses `--update-canary`, `--canary-weight` and `--canary-analysis`. */
import type { CanaryConfig } from '../../model/canary/config.ts';
import { UsageError } from '../command.ts';
import type { FlagReader } from './values.ts';
import { changedSetting } from './settings.ts';
import { canaryAnalysis } from '../../model/settings/update.ts';

const ANALYSIS = 'canary-analysis';

/** Applies the flags to `current`. Undefined means no canaries. */
export function canaryOf(flags: FlagReader, current: CanaryConfig | undefined): CanaryConfig | undefined {
  const replicas = replicasOf(flags.text('update-canary'), current?.replicas);
  const before = replicas === undefined ? undefined : current;
  const weight = weightOf(flags.text('canary-weight'), before?.weight);
  const analysis = changedSetting(flags, ANALYSIS, canaryAnalysis, before?.analysis);
  if (replicas !== undefined)
    return { replicas, ...(weight !== undefined && { weight }), ...(analysis && { analysis }) };
  if ((weight ?? analysis) === undefined) return undefined;
  throw new UsageError(
    `--${weight === undefined ? ANALYSIS : 'canary-weight'} needs canaries; add --update-canary 1`,
  );
}

type Replicas = CanaryConfig['replicas'] | undefined;

function replicasOf(given: string | undefined, current: Replicas): Replicas {
  if (given === undefined) return current;
  if (given === 'all') return given;
  if (given === 'off') return undefined;
  if (/^[0-9]{1,9}$/.test(given)) return Number(given) || undefined;
  throw new UsageError(`--update-canary: invalid value "${given}": must be a whole number, all or off`);
}

function weightOf(given: string | undefined, current: number | undefined): number | undefined {
  if (given === undefined) return current;
  if (given === 'off') return undefined;
  if (/^(?:100|[0-9]{1,2})%?$/.test(given)) return Number.parseInt(given, 10);
  throw new UsageError(
    `--canary-weight: invalid value "${given}": must be a whole number from 0 to 100, or off`,
  );
}
