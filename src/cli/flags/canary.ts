/** Parses `--update-canary`, `--canary-weight` and `--canary-analysis`. */
import { type CanaryAnalysis, type CanaryConfig, defaultCanaryAnalysis } from '../../model/canary/config.ts';
import { parseDurationMs } from '../../model/quantities.ts';
import { UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';

const ANALYSIS = 'canary-analysis';

/** Applies the flags to `current`. Undefined means no canaries. */
export function canaryOf(flags: FlagReader, current: CanaryConfig | undefined): CanaryConfig | undefined {
  const replicas = replicasOf(flags.text('update-canary'), current?.replicas);
  const before = replicas === undefined ? undefined : current;
  const weight = weightOf(flags.text('canary-weight'), before?.weight);
  const analysis = analysisOf(flags.text(ANALYSIS), before?.analysis);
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

function analysisOf(
  given: string | undefined,
  current: CanaryAnalysis | undefined,
): CanaryAnalysis | undefined {
  if (given === undefined) return current;
  if (given === 'off') return undefined;
  let config = current ?? defaultCanaryAnalysis;
  if (given !== 'on') for (const part of given.split(',')) config = { ...config, ...changeOf(part) };
  return config;
}

function changeOf(part: string): Partial<CanaryAnalysis> {
  const [key = '', value = ''] = part.split('=');
  const number = (text: string): number => {
    if (/^[0-9]{1,9}(?:\.[0-9]{1,6})?$/.test(text)) return Number(text);
    throw new UsageError(`--${ANALYSIS}: "${part}" needs a number`);
  };
  switch (key.trim()) {
    case 'period':
      return { periodMs: unwrap(ANALYSIS, parseDurationMs(value)) };
    case 'min-requests':
      return { requestsMin: number(value) };
    case 'error-margin':
      return { errorMarginPercent: number(value.replace(/%$/, '')) };
    case 'latency-ratio':
      return { latencyRatioMax: number(value) };
    default:
      throw new UsageError(
        `--${ANALYSIS}: invalid option "${part}": must be one of on, off, period=DURATION, min-requests=N, error-margin=PERCENT, latency-ratio=N`,
      );
  }
}
