// Retry, cancel, send now and send again. Nothing is changed before the page has said how many events it is about.

import { ask } from "./api.js";
import { openDialog } from "./dialog.js";
import { h, setText } from "./dom.js";
import { amount, t } from "./texts.js";

const kNamed = 5; // events at most

const add = (sum, answer) => ({
  ...answer,
  changed: sum.changed + answer.changed,
  deliveries: (sum.deliveries ?? 0) + (answer.deliveries ?? 0),
  refused: [...(sum.refused ?? []), ...answer.refused],
});

/** Returns the values for a text. `changed` includes the deliveries. */
const counted = ({ changed, deliveries = 0 }) => ({ n: changed, amount: amount(changed - deliveries, deliveries) });

/** The API takes numbers or a filter, so a target that has both is asked for number by number. */
async function call(verb, { event_no, filter, ...rest }) {
  if (verb === "again") return ask("send", { body: { event_no, filter, ...rest, again: true } });
  if (!event_no || !filter) return ask(verb, { body: { event_no, filter, ...rest } });
  let sum = { changed: 0 };
  for (const one of event_no) sum = add(sum, await call(verb, { ...rest, filter: { ...filter, event_no: one } }));
  return sum;
}

/** How many events there are to change. A relay may fail retried events again at once: the work must have an end. */
async function bound(verb, answer, subscription) {
  if (!answer.more) return answer.changed;
  // A second call would find the events of the first delivered again, and send them a third time.
  if (verb === "again") return 0;
  const { by_status: now, subscriptions = [] } = await ask("stats");
  const its = subscriptions.find(({ name }) => name === subscription)?.figures;
  if (its) return its.retrying + its.dead + (verb === "cancel" ? its.waiting + its.scheduled : 0);
  const deliveries = subscriptions.reduce((sum, { figures }) => sum + figures.dead + figures.retrying, 0);
  return now.failed + deliveries + (verb === "retry" ? 0 : now.pending);
}

/** The server does a part at a time. Answers how many were changed. */
async function change(verb, target, most, told) {
  let sum = { changed: 0 };
  do {
    sum = add(sum, await call(verb, target));
    told(sum.changed);
  } while (sum.more && sum.changed < most);
  return sum;
}

const names = (numbers) => [...numbers.slice(0, kNamed), ...(numbers.length > kNamed ? ["…"] : [])].join(", ");

const conditions = (filter = {}) =>
  Object.entries(filter)
    .filter(([name]) => !["subscription", "deliveries"].includes(name))
    .map(([name, value]) => `${name}: ${value}`)
    .join(", ");

function questionOf(verb, answer) {
  const { changed, more, refused, left_out } = answer;
  const left = names(refused.map((one) => `${one.event_no} (${one.reason})`));
  return [
    t(changed === 0 ? `${verb}_none` : more ? `${verb}_question_more` : `${verb}_question`, counted(answer)),
    left && t("left_out", { names: left }),
    left_out && t("left_out", { names: amount(0, left_out) }),
  ]
    .filter(Boolean)
    .join(" ");
}

/**
 * `verb`: retry, cancel, send or again. `target`: {event_no: […]}, {filter: {…}} or both. Calls `done(text)` when
 * events were changed. `group`: {name, count}, where the target is one.
 */
export function confirmChange(verb, target, done, group) {
  const isFinal = verb === "cancel";
  const question = h("p", { id: "question", role: "status" }, t("counting"));
  const reason = h("input", { id: "reason", maxlength: 200, autocomplete: "off" });
  const go = h("button", { class: isFinal ? "danger" : "primary", disabled: true }, t(`${verb}_title`));
  const about = target.event_no ? names(target.event_no) : (group?.name ?? conditions(target.filter));
  const subscription = target.subscription ?? target.filter?.subscription;
  const content = [
    question,
    verb === "again" && h("p", { class: "faint" }, t("again_help")),
    subscription && h("p", { class: "wrap" }, t("only_for", { name: subscription })),
    about && h("p", { class: "code wrap" }, about),
    isFinal && !subscription && [h("label", { for: "reason" }, t("reason_why")), reason],
  ];
  const { back, fail } = openDialog(t(`${verb}_title`), content, go, submit);
  // After the browser's Back, the question would be about a list that is no longer shown.
  addEventListener("hashchange", () => back.click(), { once: true });
  let most = 0;

  async function submit() {
    const whole = reason.value.trim() ? { ...target, reason: reason.value.trim() } : target;
    const told = (n) => setText(question, t("changed_so_far", { n }));
    const answer = await change(verb, whole, most, told);
    const late = names(answer.refused.filter((one) => one.reason.startsWith("too late")).map((one) => one.event_no));
    const changed = (answer.changed > 0 || !late) && t(`${verb}_done`, counted(answer));
    done([changed, late && t("cancel_too_late", { names: late })].filter(Boolean).join(" "));
  }

  async function prepare() {
    const answer = await call(verb, { ...target, dry_run: true });
    if (group && answer.more) Object.assign(answer, { changed: group.count, more: false });
    most = await bound(verb, answer, subscription);
    setText(question, questionOf(verb, answer));
    if (!answer.more) setText(go, t(`${verb}_go`, counted(answer)));
    go.disabled = most === 0;
    (most === 0 ? back : go).focus();
  }
  prepare().catch(fail);
}
