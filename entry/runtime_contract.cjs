module.exports = require("#built/runtime_contract");
