// The texts of the page in each of its languages. {n} and the like are filled in; "one|many" goes by {n}.

import { kChineseAdvice } from "./advice_texts.js";
import { kReasonTexts } from "./reason_texts.js";
import { kSubscriptionTexts } from "./subscription_texts.js";

const kTexts = {
  ...kReasonTexts,
  ...kSubscriptionTexts,

  // The frame
  now: ["Now", "概览"],
  events: ["Events", "事件"],
  dead_events: ["Dead events", "死信事件"],
  views: ["Views", "视图"],
  skip: ["Skip to the content", "跳到内容"],
  theme: ["Colours", "配色"],
  theme_system: ["System", "跟随系统"],
  theme_light: ["Light", "浅色"],
  theme_dark: ["Dark", "深色"],
  language: ["Language", "语言"],
  zone: ["Time zone", "时区"],
  zone_local: ["Local ({zone})", "本地（{zone}）"],
  leave: ["Sign out", "退出"],
  away: ["The server does not answer; trying again.", "服务器没有响应，正在重试。"],
  refused: ["The server says: {message}", "服务器提示：{message}"],
  no_answer: [
    "The server did not answer, but may have done what you asked.",
    "服务器没有响应，但操作可能已经完成。",
  ],
  as_of: ["As of {time}.", "截至 {time}。"],
  token_title: ["Who are you?", "请验证身份"],
  token: ["Token", "令牌"],
  token_help: [
    "It is in the file that waybill serve --tokens names. This tab keeps it until it is closed.",
    "令牌在 waybill serve --tokens 指定的文件中，只保存在此标签页，关闭后失效。",
  ],
  token_wrong: ["The server does not know this token.", "服务器不认识此令牌。"],
  enter: ["Enter", "进入"],

  // Times and numbers
  duration_d: ["{n} d", "{n} 天"],
  duration_h: ["{n} h", "{n} 小时"],
  duration_min: ["{n} min", "{n} 分"],
  duration_s: ["{n} s", "{n} 秒"],
  duration_ms: ["{n} ms", "{n} 毫秒"],
  and: [" and ", "和 "],
  n_deliveries: ["{n} delivery|{n} deliveries", "{n} 个投递"],
  for_time: ["for {time}", "已持续 {time}"],
  ago: ["{time} ago", "{time}前"],
  in_time: ["in {time}", "{time}后"],

  // States
  pending: ["pending", "待发布"],
  in_progress: ["in progress", "发布中"],
  succeeded: ["succeeded", "发布成功"],
  failed: ["failed", "发布失败"],
  dead: ["dead", "死信"],
  cancelled: ["cancelled", "已取消"],
  archived: ["archived", "已归档"],
  purged: ["purged", "已清除"],
  dropped: ["dropped", "已丢弃"],
  dropped_by_class: ["Dropped by the full buffer", "缓冲区已满时丢弃"],
  other_topics: ["other topics", "其他主题"],
  source_losses: ["Lost at the broker", "在消息代理处丢失"],
  messages_lost: ["1 message lost|{n} messages lost", "丢失 {n} 条消息"],
  maybe_lost: ["messages may be lost", "可能有消息丢失"],
  up: ["up", "正常"],
  down: ["down", "中断"],
  stalled: ["stalled", "停滞"],
  no_relay: ["no relay seen", "未发现 relay"],
  failing: ["failing", "故障"],
  lagging: ["lagging", "滞后"],
  unread: ["not read", "无人读取"],
  standby: ["on standby", "待命"],

  // Now
  backlog: ["Backlog", "积压"],
  oldest: ["Longest wait", "最久等待"],
  accepted: ["Accepted", "接收"],
  delivered: ["Delivered", "送达"],
  still_failed: ["Failed", "失败"],
  newly_failed: ["Newly failed", "新增失败"],
  unroutable: ["Unroutable", "无路由"],
  nothing_waits: ["nothing waits", "没有等待的事件"],
  nothing_in_store: ["none in the store; a source is stuck", "存储中没有，但有来源受阻"],
  per_minute: ["in the last full minute", "上一整分钟"],
  growing: ["growing by {n}/s", "每秒增加 {n}"],
  shrinking: ["−{n}/s, empty in {time}", "每秒减少 {n}，{time}后清空"],
  no_minute_yet: ["counted from now on", "从现在开始统计"],
  scheduled: ["{n} more scheduled for later", "另有 {n} 个尚未到期"],
  steady: ["steady", "平稳"],
  none: ["none", "无"],
  dead_wait: ["wait for a person", "等待人工处理"],
  no_route: ["no route takes them", "没有匹配的路由"],
  no_relay_yet: ["no relay has run yet", "尚未运行过 relay"],
  delivered_in_all: ["to subscriptions, in all", "订阅累计"],
  also_delivered: ["in the last full minute; {n} to subscriptions in all", "上一整分钟；订阅累计 {n}"],
  handed_over: [
    "Here an event counts as delivered once the subscriptions have it, whatever becomes of their deliveries.",
    "此处事件交给订阅后即计为送达，与各订阅的投递结果无关。",
  ],
  routes: ["Routes", "路由"],
  route: ["Route", "路由"],
  destination: ["Destination", "目标"],
  next_try: ["Next try", "下次尝试"],
  last_error: ["Last error", "最近错误"],
  no_routes: [
    "No relay has run on this store yet: waybill relay --to …",
    "此存储上尚未运行过 relay：waybill relay --to …",
  ],
  last_hour: ["Last hour, by minute", "最近一小时（按分钟）"],
  no_days: ["No day has been counted yet.", "尚无按天统计。"],
  by_day: ["By day (UTC), as of the last rollup", "按天（UTC，截至上次 rollup）"],
  all_events: ["All events ever accepted", "全部已接收事件"],

  // Events
  event_no: ["Event number", "事件编号"],
  aggregate: ["Aggregate", "聚合"],
  event_type: ["Type", "类型"],
  topic: ["Topic", "主题"],
  publish_channel: ["Channel", "通道"],
  trace_id: ["Trace id", "追踪 ID"],
  status: ["Status", "状态"],
  status_pending: ["pending", "待发布"],
  status_in_progress: ["in progress", "发布中"],
  status_succeeded: ["succeeded", "发布成功"],
  status_failed: ["failed", "发布失败"],
  status_cancelled: ["cancelled", "已取消"],
  status_waiting: ["waiting (backlog and scheduled)", "等待中（积压及未到期）"],
  status_dead: ["dead", "死信"],
  status_due: ["due now", "已到期"],
  status_expired: ["lease ran out", "租约过期"],
  age: ["Age", "时间"],
  age_from_15m: ["last 15 minutes", "最近 15 分钟"],
  age_from_1h: ["last hour", "最近 1 小时"],
  age_from_1d: ["last day", "最近 1 天"],
  age_until_1h: ["older than an hour", "1 小时以前"],
  age_until_1d: ["older than a day", "1 天以前"],
  age_until_7d: ["older than a week", "1 周以前"],
  age_between: ["from … until …", "指定时间段"],
  from: ["From", "从"],
  until: ["Until", "到"],
  filter: ["Filter", "筛选"],
  choose_first: ["Choose events or fill in the filter first", "请先选择事件或填写筛选条件"],
  order: ["Order", "顺序"],
  order_newest: ["newest first", "最新在前"],
  order_oldest: ["oldest first", "最早在前"],
  any: ["any", "不限"],
  search: ["Search", "搜索"],
  tries: ["Failures", "失败次数"],
  reason: ["Reason", "原因"],
  choose: ["Choose {name}", "选择 {name}"],
  choose_all: ["Choose all on this page", "选择本页全部"],
  stands_still: ["The list stands still while events are chosen.", "选择事件期间列表暂停刷新。"],
  pages: ["Pages", "分页"],
  first_page: ["First page", "第一页"],
  previous_page: ["Previous page", "上一页"],
  next_page: ["Next page", "下一页"],
  no_events: ["No event fits.", "没有符合条件的事件。"],
  no_dead: ["No dead event fits.", "没有符合条件的死信事件。"],
  dead_help: [
    "Out of attempts, or refused: retry what was mended, cancel what nobody needs.",
    "重试次数已用完或被目标拒绝：问题修复后重试，不再需要的则取消。",
  ],

  // One event
  no_such_event: ["There is no event with this number.", "没有此编号的事件。"],
  life: ["Life", "经过"],
  facts: ["Facts", "属性"],
  payload: ["Payload", "内容"],
  headers: ["Headers", "消息头"],
  binary_body: ["1 byte of {type}, in base64:|{n} bytes of {type}, in base64:", "{n} 字节，类型为 {type}，以 base64 表示："],
  payload_hidden: ["This server does not show what events carry.", "此服务器不显示事件内容。"],
  more_values: ["{n} more", "另有 {n} 项"],
  was_accepted: ["Accepted", "接收"],
  was_tried: ["Last attempt", "最近一次尝试"],
  attempt_fail: ["Failed", "失败"],
  attempt_reject: ["Refused for good", "被永久拒绝"],
  attempt_expire: ["Its relay was lost", "投递进程失联"],
  was_delivered: ["Delivered", "送达"],
  was_cancelled: ["Cancelled", "取消"],
  lease_ends: ["Lease ends", "租约到期"],
  next_succeeded: ["It was delivered.", "已送达。"],
  next_cancelled: ["It was given up and will not be delivered.", "已放弃，不再投递。"],
  next_too_late: ["It was cancelled too late, and may have arrived.", "取消得太晚，可能已经送达。"],
  routing_key: ["Routing key", "路由键"],
  event_source: ["Source", "来源"],
  event_version: ["Event version", "事件版本"],
  remark: ["Remark", "备注"],
  locked_by: ["Held by", "持有者"],
  version: ["Row version", "行版本"],
  id: ["Row id", "行 ID"],
  copy_number: ["Copy number", "复制编号"],
  copy_payload: ["Copy payload", "复制内容"],
  copy_command: ["Copy as command", "复制为命令"],
  copy_curl: ["Copy as curl", "复制为 curl"],
  copy_sql: ["Copy as SQL", "复制为 SQL"],
  copy_title: ["Copy", "复制"],
  copied: ["Copied.", "已复制。"],
  copy_by_hand: [
    "The browser gives this page no clipboard: copy it from here.",
    "浏览器不允许访问剪贴板，请在此手动复制。",
  ],

  // Retry and cancel
  retry_one: ["Retry…", "重试…"],
  cancel_one: ["Cancel event…", "取消事件…"],
  retry_all: ["Retry all that fit…", "重试全部符合条件的…"],
  cancel_all: ["Cancel all that fit…", "取消全部符合条件的…"],
  retry_chosen: ["Retry {n} chosen…", "重试所选 {n} 个…"],
  cancel_chosen: ["Cancel {n} chosen…", "取消所选 {n} 个…"],
  retry_title: ["Retry", "重试"],
  cancel_title: ["Cancel events", "取消事件"],
  counting: ["Counting…", "正在统计…"],
  retry_question: [
    "{amount} will be due now, with all its attempts anew.|{amount} will be due now, with all their attempts anew.",
    "{amount}将立即重新投递，重试次数重新计算。",
  ],
  retry_question_more: [
    "At least {amount} will be due now, with all their attempts anew.",
    "至少 {amount}将立即重新投递，重试次数重新计算。",
  ],
  retry_none: ["None of them has failed: there is nothing to retry.", "其中没有失败的事件，无需重试。"],
  retry_go: ["Retry {amount}", "重试 {amount}"],
  retry_done: ["{amount} will be tried again.", "{amount}将重新投递。"],
  cancel_question: ["{amount} will never be delivered. This is final.", "{amount}将永不投递。此操作无法撤销。"],
  cancel_question_more: [
    "At least {amount} will never be delivered. This is final.",
    "至少 {amount}将永不投递。此操作无法撤销。",
  ],
  cancel_none: [
    "None of them can be cancelled: only pending and failed events can.",
    "其中没有可取消的事件：只有待发布和发布失败的事件可以取消。",
  ],
  cancel_go: ["Cancel {amount}", "取消 {amount}"],
  cancel_done: ["{amount} was cancelled.|{amount} were cancelled.", "已取消 {amount}。"],
  cancel_too_late: ["Too late for {names}, which may arrive.", "来不及取消 {names}，可能仍会送达。"],
  left_out: ["Left out: {names}.", "不包括：{names}。"],
  changed_so_far: ["{n} done…", "已处理 {n} 个…"],
  reason_why: ["Reason (optional)", "原因（可选）"],
  back: ["Back", "返回"],

  // Send now and send again
  send_one: ["Send now…", "立即发送…"],
  send_all: ["Send all scheduled now…", "立即发送全部未到期的…"],
  send_chosen: ["Send {n} chosen now…", "立即发送所选 {n} 个…"],
  send_title: ["Send now", "立即发送"],
  send_question: [
    "{amount} will be due now, ahead of its time.|{amount} will be due now, ahead of their time.",
    "{amount}将提前到期，立即投递。",
  ],
  send_question_more: ["At least {amount} will be due now, ahead of their time.", "至少 {amount}将提前到期，立即投递。"],
  send_none: ["None of them waits for a later time.", "其中没有未到期的事件。"],
  send_go: ["Send {amount} now", "立即发送 {amount}"],
  send_done: ["{amount} is due now.|{amount} are due now.", "{amount}已到期。"],
  again_one: ["Send again…", "再次发送…"],
  again_all: ["Send all again…", "再次发送全部…"],
  again_chosen: ["Send {n} chosen again…", "再次发送所选 {n} 个…"],
  again_title: ["Send again", "再次发送"],
  again_question: [
    "{amount} will go to its route once more.|{amount} will go to their routes once more.",
    "{amount}将再次发往其路由。",
  ],
  again_question_more: [
    "At least {amount} fit, which is too many for this page. Narrow the filter, or use waybill send --again.",
    "至少 {amount}符合条件，超出此页面的上限。请缩小筛选范围，或使用 waybill send --again。",
  ],
  again_help: [
    "Number and content stay the same, so a receiver may ignore it as a duplicate; a copy gets a new number.",
    "编号和内容保持不变，接收方可能将其视为重复而忽略；副本则使用新编号。",
  ],
  again_none: ["None of them can be sent again.", "其中没有可再次发送的事件。"],
  again_go: ["Send {amount} again", "再次发送 {amount}"],
  again_done: ["{amount} will be sent again.", "{amount}将再次发送。"],

  // Search and groups
  refresh: ["Refresh", "刷新"],
  not_repeated: ["This search is slow, so it is not repeated by itself.", "此查询较慢，不再自动刷新。"],
  find: ["Find", "查询"],
  search_hint: ["number, type, reason… (press /)", "编号、类型、原因…（按 /）"],
  in_payload: ["Payload contains", "载荷包含"],
  name_hint: ["prefix or glob*", "前缀或通配符 *"],
  more_filters: ["More filters", "更多条件"],
  remove: ["Remove {name}", "移除 {name}"],
  searching: ["Searching…", "正在查询…"],
  not_at_end: ["The search is not at its end: the next page searches on.", "查询尚未结束：下一页将继续查询。"],
  not_applied: ["Press Find to apply the filter.", "请点击“查询”以应用筛选条件。"],
  aggregate_hint: ["TYPE/ID or /ID", "类型/ID 或 /ID"],
  hint_id: [
    "Without a slash, an aggregate is a type. For an id, search for {link}.",
    "不带斜杠的聚合表示类型。如需按 ID 查找，请查询 {link}。",
  ],
  hint_archive: [
    "Lists leave out the archive. To open an archived event, search for its whole number.",
    "列表不包含归档。如需打开已归档的事件，请查询其完整编号。",
  ],
  hint_archived: [
    "Lists leave out the archive. An archived event opens by its whole number: {link}.",
    "列表不包含归档。已归档的事件可按完整编号打开：{link}。",
  ],
  failures: ["Failures", "失败"],
  no_failed: ["No failed event fits.", "没有符合条件的失败事件。"],
  group: ["Group", "分组"],
  groups: ["Groups", "分组"],
  group_by: ["Group by", "分组依据"],
  n_events: ["{n} event|{n} events", "{n} 个事件"],
  in_groups: ["{events} in {n} group|{events} in {n} groups", "{events}，共 {n} 组"],
  in_others: [", and {n} in smaller ones", "，另有 {n} 个在更小的分组中"],
  all_groups: ["Show all {n}", "显示全部 {n} 组"],
  fewer_groups: ["Show the largest", "只显示最大的几组"],
  first: ["First", "最早"],
  last: ["Last", "最近"],
  actions: ["Actions", "操作"],
  retry_group: ["Retry {n}", "重试 {n} 个"],
  export: ["Export", "导出"],
  export_done: ["{n} event exported.|{n} events exported.", "已导出 {n} 个事件。"],
  export_cut: [
    "Only the first {n} were exported: waybill list --json has no limit.",
    "仅导出前 {n} 个；waybill list --json 没有限制。",
  ],

  // Routes
  show: ["show", "查看"],
  paused: ["paused", "已暂停"],
  endpoints_down: ["{n} address is down|{n} addresses are down", "{n} 个地址中断"],
  pause: ["Pause…", "暂停…"],
  pause_title: ["Pause {name}", "暂停 {name}"],
  pause_help: [
    "No relay delivers its events until it is resumed. They wait, and use up no attempts.",
    "恢复之前，所有 relay 都不再投递它的事件。事件保持等待，不消耗重试次数。",
  ],
  pause_go: ["Pause", "暂停"],
  paused_while_down: ["It resumes by itself when a probe gets through.", "探测成功后将自动恢复。"],
  pause_done: ["{name} is paused.", "已暂停 {name}。"],
  resume: ["Resume", "恢复"],
  resume_done: ["{name} is resumed.", "已恢复 {name}。"],
  try: ["Try now", "立即尝试"],
  try_done: ["The relays are asked to try {name} now.", "已通知 relay 立即尝试 {name}。"],
  backlog_by_route: ["Backlog by route", "各路由积压"],
  latency_by_route: ["Time to delivery (p99)", "送达耗时（p99）"],
  peak: ["Peak", "峰值"],
  range: ["Time range", "时间范围"],
  range_15m: ["15 min", "15 分钟"],
  range_1h: ["1 h", "1 小时"],
  range_6h: ["6 h", "6 小时"],
  range_48h: ["48 h", "48 小时"],

  // Events written by hand
  test: ["Test…", "测试…"],
  test_title: ["Send a test event", "发送测试事件"],
  test_help: [
    "It is a real event: the first route that matches delivers it.",
    "这是真实事件，将由第一个匹配的路由投递。",
  ],
  resend: ["Send a copy…", "发送副本…"],
  resend_title: ["Edit and send a copy", "编辑并发送副本"],
  resend_help: [
    "This makes a new event with a new number. The original stays as it is.",
    "将以新编号创建新事件，原事件保持不变。",
  ],
  event_json: ["Event (JSON)", "事件（JSON）"],
  ingest_token: ["A token with the role ingest", "具有 ingest 角色的令牌"],
  send: ["Send", "发送"],

  // Relays
  relays: ["Relays", "投递进程"],
  relay: ["Relay", "投递进程"],
  at_work: ["At work", "工作中"],
  running: ["running", "运行中"],
  lost: ["lost", "失联"],
  release: ["Version", "版本"],
  other_release: ["{version} (this server: {own})", "{version}（本服务器：{own}）"],
  workers: ["Workers", "工作线程"],
  held: ["Events held", "持有事件"],
  lease: ["Lease", "租约"],
  started: ["Started", "启动"],
  seen: ["Last seen", "最近在线"],
  sources: ["Sources", "来源"],
  lag: ["Waiting at the broker", "在消息代理处等待"],
  leases: ["Leases", "租约"],
  run_out: ["Run out", "已过期"],
  claimed: ["Claimed", "领取"],
  no_relays: ["No relay has reported in: waybill relay --to …", "没有已登记的 relay：waybill relay --to …"],
  no_leases: ["No event is being delivered at this moment.", "此刻没有正在投递的事件。"],
  more_leases: ["There are more leases than were counted.", "还有更多租约未被统计。"],

  // Help
  help: ["Keys and search", "快捷键与搜索"],
  key_search: ["Search", "搜索"],
  key_move: ["Next row, previous row", "下一行、上一行"],
  key_open: ["Open the row", "打开当前行"],
  key_choose: ["Choose the event", "选择当前事件"],
  key_leave: ["Leave a field or a dialog", "离开输入框或对话框"],
  key_help: ["This help", "显示此帮助"],
  keys_on: ["Use single-key shortcuts", "启用单键快捷键"],
  patterns: ["Type, topic, channel and number take:", "类型、主题、通道和编号支持："],
  by_prefix: ["A prefix, in any letter case", "前缀，不区分大小写"],
  by_glob: ["A glob, as in routes", "通配符，与路由相同"],
  by_list: ["Any of several", "多个中的任意一个"],
  by_exact: ["Exactly this value", "精确值"],
};

export const kLanguages = { en: "English", zh: "中文" };

const codes = Object.keys(kLanguages);
const known = (code) => codes.includes(code);
export let language;

export function setLanguage(code) {
  language = code;
  document.documentElement.lang = code === "zh" ? "zh-CN" : code;
  localStorage.setItem("waybill.language", code);
}

const wishes = [localStorage.getItem("waybill.language"), ...navigator.languages.map((tag) => tag.slice(0, 2))];
setLanguage(wishes.find(known) ?? "en");

/** 1.2M: where there is little room. */
export const short = (n) => n.toLocaleString(language, { notation: "compact" });

/** 12,345.6 */
export const count = (n) => n.toLocaleString(language, { maximumFractionDigits: n < 10 ? 1 : 0 });

export const hasText = (key) => Object.hasOwn(kTexts, key);

/** Returns a text in parts, so that a value may be an element, or the parts of another text. */
export function phrase(key, values = {}) {
  const text = kTexts[key]?.[codes.indexOf(language)];
  if (text === undefined) throw new Error(`no text '${key}'`);
  const [one, many = one] = text.split("|");
  const fill = (name) => (typeof values[name] === "number" ? count(values[name]) : values[name]);
  return (values.n === 1 ? one : many).split(/\{(\w+)\}/).flatMap((part, at) => (at % 2 ? fill(part) : part));
}

/** @type {(key: string, values?: object) => string} */
export const t = (key, values) => phrase(key, values).join("");

/**
 * The server gives advice in English. What this page does not know stays so.
 * @type {(advice: string) => string}
 */
export const adviceText = (advice) => (language === "zh" && kChineseAdvice.get(advice)) || advice;

/** Returns a text like "1 event and 2 deliveries". */
export const amount = (events, deliveries) =>
  [(events > 0 || !deliveries) && t("n_events", { n: events }), deliveries > 0 && t("n_deliveries", { n: deliveries })]
    .filter(Boolean)
    .join(t("and"));
