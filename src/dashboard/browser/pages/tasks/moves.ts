/** Rates the moves of a forecast, for a drain and for a deployment alike. */
import type { ForecastMove } from '../../../../model/forecast.ts';
import type { Severity } from '../../../../model/summary/api.ts';
import { compareSeverities } from '../../../../model/summary/severity.ts';

/** The reason of a task that does start is a warning, such as that its data stays on another node. */
export function moveSeverity({ kind, reason }: ForecastMove): Severity {
  if (kind === 'pending') return 'broken';
  return reason === '' ? 'notice' : 'troubled';
}

export function worstMovesFirst(moves: readonly ForecastMove[]): ForecastMove[] {
  return moves.toSorted((a, b) => compareSeverities(moveSeverity(a), moveSeverity(b)));
}
