/** The order and severity of the moves of a forecast. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { moveSeverity, worstMovesFirst } from '../../../../src/dashboard/browser/pages/tasks/moves.ts';
import type { ForecastMove } from '../../../../src/model/forecast.ts';

function move(name: string, kind: ForecastMove['kind'], reason = ''): ForecastMove {
  return { kind, service: name, name, from: 'h1', to: 'h2', reason };
}

test('a task that would leave its data behind is a warning, and comes before the plain moves', () => {
  const moves = worstMovesFirst([
    move('web', 'move'),
    move('db', 'move', 'starts on an empty volume data'),
    move('report', 'pending', 'no suitable node'),
  ]);
  assert.deepEqual(
    moves.map((one) => `${one.name} ${moveSeverity(one)}`),
    ['report broken', 'db troubled', 'web notice'],
  );
});
