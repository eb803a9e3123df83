// Draws each figure[data-chart] with uPlot, and updates it when a page refresh changes its data.

/**
 * @typedef {{ label: string, values: (number | null)[] }} Series
 * @typedef {{ unit: string, times: number[], series: Series[], spans_gaps: boolean, threshold: number | null }} Chart
 */

const uPlot = Reflect.get(window, "uPlot");
const COLORS = 5;
const DAY_MS = 86_400_000;
const exact = new Intl.NumberFormat("en", { maximumSignificantDigits: 9 });
const rounded = new Intl.NumberFormat("en", { maximumFractionDigits: 2 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 4 });
/** @type {Record<string, string>} */
const SUFFIXES = { Hours: " h", Minutes: " min", Seconds: " s", Milliseconds: " ms", Microseconds: " µs", Percent: "%", Bytes: " B", "per minute": "/min" };

/** @param {number | null | undefined} value @param {string} unit */
function format(value, unit) {
  if (value === null || value === undefined) return "–";
  return (Math.abs(value) < 0.1 ? exact : rounded).format(value) + (Object.hasOwn(SUFFIXES, unit) ? SUFFIXES[unit] : "");
}

/** @param {number} ms */
const timestamp = (ms) => new Date(ms).toISOString().replace("T", " ");

/** @param {number} ms @param {number} step */
function tick(ms, step) {
  if (step >= DAY_MS || ms % DAY_MS === 0) return new Date(ms).toLocaleDateString("en", { month: "short", day: "numeric", timeZone: "UTC" });
  return timestamp(ms).slice(11, step < 1000 ? 23 : step < 60_000 ? 19 : 16);
}

/** @param {string} name */
const color = (name) => () => getComputedStyle(document.body).getPropertyValue(`--${name}`);

/** @param {string} className @param {string} label @param {string} value */
function legendItem(className, label, value) {
  const item = Object.assign(document.createElement("li"), { className });
  item.append(
    Object.assign(document.createElement("bdi"), { textContent: label }),
    " ",
    Object.assign(document.createElement("b"), { textContent: value }),
  );
  return item;
}

class Figure {
  /** @param {HTMLElement} element */
  constructor(element) {
    this.source = element.dataset.chart ?? "";
    /** @type {Chart} */
    this.chart = JSON.parse(this.source);
    this.area = /** @type {HTMLElement} */ (element.querySelector(".plot-area"));
    this.legend = /** @type {HTMLElement} */ (element.querySelector(".plot-legend"));
    const { times, series, threshold } = this.chart;
    /** The indexes of the times that have a value. */
    this.filled = [...times.keys()].filter((index) => series.some(({ values }) => values[index] !== null));
    const data = [times, ...series.map(({ values }) => values), times.map(() => threshold)];
    this.plot = new uPlot(this.options(), data, this.area);
    this.resizes = new ResizeObserver(() => this.plot.setSize(this.size()));
    this.resizes.observe(this.area);
    this.area.onkeydown = (event) => this.step(event);
    this.area.onblur = () => this.legend.removeAttribute("aria-live");
    this.showValues(null);
  }

  size() {
    return { width: this.area.clientWidth, height: this.area.clientHeight };
  }

  options() {
    const axis = { stroke: color("soft"), font: "11px system-ui, sans-serif", ticks: { show: false }, grid: { stroke: color("line"), width: 1 } };
    const lines = this.chart.series.map(({ values }, number) => {
      const stroke = color(`series-${number % COLORS}`);
      // A value without neighbors has no line, so it is drawn as a point.
      const isolated = this.filled.filter((at) => values[at] !== null && (values[at - 1] ?? values[at + 1] ?? null) === null);
      return { stroke, width: 2, spanGaps: this.chart.spans_gaps, points: { show: false, filter: () => isolated, size: 6, fill: stroke } };
    });
    /** @type {(plot: unknown, min: number | null, max: number | null) => number[]} */
    const range = (_, min, max) => (min || max ? [Math.min(0, (min ?? 0) * 1.1), Math.max(0, (max ?? 0) * 1.1)] : [0, 1]);
    /** @type {(plot: unknown, ticks: number[], axis: number, space: number, step: number) => string[]} */
    const timeLabels = (_plot, ticks, _axis, _space, step) => ticks.map((ms) => tick(ms, step));
    /** @type {(plot: unknown, ticks: number[]) => string[]} */
    const valueLabels = (_, ticks) => ticks.map((value) => compact.format(value));
    return {
      ...this.size(),
      ms: 1,
      tzDate: (/** @type {number} */ ms) => uPlot.tzDate(new Date(ms), "Etc/UTC"),
      padding: [10, 18, 0, 0],
      legend: { show: false },
      cursor: { y: false },
      scales: { y: { range } },
      axes: [{ ...axis, grid: { show: false }, size: 24, space: 55, values: timeLabels }, { ...axis, size: 46, values: valueLabels }],
      series: [{}, ...lines, { stroke: color("problem"), width: 1.5, dash: [6, 4], points: { show: false } }],
      hooks: { setCursor: [(/** @type {{ cursor: { idx: number | null } }} */ plot) => this.showValues(plot.cursor.idx)] },
    };
  }

  /** Shows the values at the cursor, or the latest ones. @param {number | null} cursor */
  showValues(cursor) {
    const { times, series, threshold, unit } = this.chart;
    const index = cursor ?? this.filled.at(-1) ?? times.length - 1;
    const items = series.map(({ label, values }, number) => legendItem(`series-${number % COLORS}`, label, format(values[index], unit)));
    if (threshold !== null) items.push(legendItem("threshold", "Threshold", format(threshold, unit)));
    this.legend.replaceChildren(legendItem("when", `${timestamp(times[index]).slice(0, 19)} UTC`, ""), ...items);
  }

  /** @param {KeyboardEvent} event */
  step(event) {
    if (event.altKey || !["ArrowLeft", "ArrowRight"].includes(event.key)) return;
    event.preventDefault();
    const current = this.plot.cursor.idx ?? this.filled.at(-1);
    const index = event.key === "ArrowLeft" ? this.filled.filter((at) => at < current).pop() : this.filled.find((at) => at > current);
    if (index === undefined) return;
    this.legend.setAttribute("aria-live", "polite");
    this.plot.setCursor({ left: this.plot.valToPos(this.chart.times[index], "x"), top: 0 });
  }

  destroy() {
    this.resizes.disconnect();
    this.plot.destroy();
  }
}

/** @type {Map<HTMLElement, Figure>} */
const figures = new Map();

function update() {
  for (const [element, figure] of figures) {
    if (element.isConnected && element.dataset.chart === figure.source) continue;
    figure.destroy();
    figures.delete(element);
  }
  for (const element of document.querySelectorAll("figure")) {
    if (element.dataset.chart && !figures.has(element)) figures.set(element, new Figure(element));
  }
}

update();
new MutationObserver(update).observe(document.body, { subtree: true, childList: true, attributeFilter: ["data-chart"] });
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => figures.forEach(({ plot }) => plot.redraw()));
