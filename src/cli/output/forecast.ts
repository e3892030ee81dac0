/** Prints dry runs: the tasks that a change would create, move, remove or leave pending. */
import type { Forecast, ForecastMove } from '../../model/forecast.ts';
import type { CliEnv } from '../context.ts';
import { columnsOf, printLine, printList, type Row } from './format.ts';
import { forecastNotes } from '../../presentation/forecast.ts';

const moveColumns = columnsOf('Action', 'Task', 'From', 'To', 'Reason');

function moveRow({ kind, service, name, from, to, reason }: ForecastMove): Row {
  return { Action: kind, Service: service, Task: name, From: from, To: to, Reason: reason };
}

/** Prints a forecast: a table with a summary, one JSON object, or a template for each task. */
export function printForecast(cli: CliEnv, forecast: Forecast, format: string | undefined): void {
  if (format === 'json') {
    printLine(cli, JSON.stringify(forecast));
    return;
  }
  const { moves } = forecast;
  const isTable = format === undefined || format === '' || format === 'table';
  if (!isTable || moves.length > 0) printList(cli, moves.map(moveRow), moveColumns, { format });
  if (!isTable) return;
  if (moves.length === 0) printLine(cli, 'no task would change its place');
  for (const note of forecastNotes(forecast)) printLine(cli, note);
  printLine(cli, 'nothing was changed');
}
